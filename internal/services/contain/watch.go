package contain

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/header"
)

// The watchdog counts ticks and reads no clock, so that a process that was paused abandons nothing.
const (
	tick = 100 * time.Millisecond

	idleTime    = time.Second      // after which an idle runner ends
	hangTime    = 5 * time.Second  // after which a handler is reported
	graceTime   = 10 * time.Second // for a handler to return after its context has ended
	shortGrace  = 5 * tick         // graceTime after ShortenGrace
	refusalTime = 10 * time.Minute // for which a call is refused while an abandoned run of it goes on
)

// So many calls that hang have further ones refused, which bounds the goroutines that one mistake can leave behind.
const (
	mostEqualCalls = 4
	mostOfACaller  = 1024 // of one method, by one end user or by all trusted callers
	mostOfAMethod  = 4 * mostOfACaller

	// Only countedOfAKey of the calls of one method and key count as their caller's, so that one key whose handlers hang
	// cannot have the others refused. It is refused itself when it has as many as a caller may.
	countedOfAKey = mostOfACaller / 8
)

// maxTroubles limits what Troubles lists.
const maxTroubles = 32

// ticks measure a call. Those in which it only waits for the node, such as for the disk, do not count.
type ticks struct {
	age       time.Duration
	still     time.Duration // since its last progress
	overdue   time.Duration // since its context has ended
	abandoned time.Duration // since it was abandoned
	logged    bool
}

// The states of a Trouble.
const (
	Hanging     = "hanging"   // it has not returned for seconds
	LongRunning = "long"      // a task that runs for long, which may be right
	StillRuns   = "abandoned" // it was abandoned, and its goroutine goes on
	Crashed     = "crashed"   // it has ended this node's process, or is suspected of that

	Overloaded = "overloaded" // its vnode cannot keep up with such calls; reported by the host
)

// Trouble is a call that an operator should know of.
type Trouble struct {
	Name
	State string        `json:"state"`
	Age   time.Duration `json:"age_ns"` // for how long it has run; if it has crashed, how long ago

	PlacesTaken bool `json:"places_taken,omitempty"` // slow tries of this task leave no place for another
}

// sighting is a call that has not returned for seconds.
type sighting struct {
	Trouble
	runner           *Runner
	kind             Kind
	places           Places // of a task
	onCourse         bool   // likewise
	identity, method uint64
	caller, key      uint64 // see callerIdentity and keyIdentity
	abandoned        time.Duration
}

// Troubles lists calls that hang, are abandoned or have ended the process, the most pressing first.
func (p *Pool) Troubles() []Trouble {
	p.mu.Lock()
	all := slices.Clone(p.troubles)
	p.mu.Unlock()
	return append(all, p.deaths.troubles()...)
}

// AbandonedCounts counts the abandoned calls, by service.
func (p *Pool) AbandonedCounts() map[string]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.abandoned)
}

// watch is the watchdog. It ends with the last runner, or after Close with the last one that is not abandoned.
func (p *Pool) watch() {
	timer := time.NewTimer(system.UntilTick(tick))
	defer timer.Stop()
	closed := false
	for {
		select {
		case <-timer.C:
		case <-p.closed:
			closed = true
		}
		p.stopIdle(closed)
		seen := p.inspect()
		p.refuseRepeats(seen)
		needed := p.publish(seen, closed)
		if !needed {
			return
		}
		timer.Reset(system.UntilTick(tick))
	}
}

// stopIdle ends the runners that have been idle for long, or all idle ones.
func (p *Pool) stopIdle(all bool) {
	p.mu.Lock()
	var unused []*Runner
	p.idle = slices.DeleteFunc(p.idle, func(r *Runner) bool {
		r.idleTicks++
		if !all && r.idleTicks < int(idleTime/tick) {
			return false
		}
		unused = append(unused, r)
		return true
	})
	p.mu.Unlock()
	for _, r := range unused {
		r.stop()
	}
}

// inspect counts a tick for each call, and returns those that have not returned for seconds.
func (p *Pool) inspect() (seen []sighting) {
	p.mu.Lock()
	runners := slices.Collect(maps.Keys(p.runners))
	p.mu.Unlock()
	for _, r := range runners {
		s, ok, failure := r.inspect()
		if ok {
			seen = append(seen, s)
		}
		if failure != nil {
			p.cfg.Logger.Error("handler abandoned", s.attrs("elapsed", s.Age, "err", failure)...)
			p.mu.Lock()
			p.abandoned[s.Service]++
			p.mu.Unlock()
		}
	}
	return seen
}

// inspect counts a tick. It returns the call if that has not returned for seconds, and its failure if it is abandoned now.
func (r *Runner) inspect() (s sighting, ok bool, failure *Failure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.state == idle:
		return s, false, nil
	case r.state == left:
		r.ticks.age += tick
		r.ticks.abandoned += tick
		return r.sighting(), true, nil
	case r.state == inHost && !r.active:
		return s, false, nil
	}
	r.active = false
	r.ticks.age += tick
	r.ticks.still += tick
	r.note.setAge(r.ticks.age)
	if r.call.Observer != nil && r.ticks.age > tick {
		r.call.Observer.StillWorking(r.call.Name(), r.ticks.age)
	}
	if r.pool.stopping.Load() || r.call.Ctx.Err() != nil {
		r.ticks.overdue += tick
	}
	if r.state == inHandler { // else at a later tick
		failure = r.overrun()
	}
	if failure != nil {
		r.release(failed(failure))
	} else if max(r.ticks.still, r.ticks.overdue) < hangTime {
		return s, false, nil
	}
	return r.sighting(), true, failure
}

// ShortenGrace shortens the wait for handlers whose context has ended. It is for a node whose time to stop is over.
func (p *Pool) ShortenGrace() { p.graceIsShort.Store(true) }

// Grace is how long a handler may take to return after its context has ended.
func (p *Pool) Grace() time.Duration {
	if p.graceIsShort.Load() {
		return shortGrace
	}
	return graceTime
}

// overrun returns why r's call is to be abandoned; nil if it is not. mu is held.
func (r *Runner) overrun() *Failure {
	reached := func(t, limit time.Duration) bool { return limit > 0 && t >= limit }
	cfg := &r.pool.cfg
	kind := r.call.Kind
	nodeLimit := r.pool.TaskLimit(0, 0)
	taskLimit := cmp.Or(r.call.Limit, nodeLimit)
	switch {
	case kind != Task && reached(r.ticks.still, cfg.HandlerLimit):
		return fail(Abandoned, "%s has not returned in %s (--handler-limit), and was abandoned: nothing was written", r.call.Name(), cfg.HandlerLimit)
	case taskLimit != nodeLimit && reached(r.ticks.age, taskLimit):
		return fail(Abandoned, "%s has not returned in %s, and was abandoned: it may still be running", r.call.Name(), taskLimit)
	case (kind == Task || kind == Hook) && reached(r.ticks.age, taskLimit):
		return fail(Abandoned, "%s has not returned in %s (--task-limit), and was abandoned: it may still be running", r.call.Name(), nodeLimit)
	case r.ticks.overdue >= r.pool.Grace():
		return fail(Interrupted, "%s has not returned %s after it was to stop, and was abandoned: nothing was written", r.call.Name(), r.pool.Grace())
	}
	return nil
}

// sighting describes r's call. mu is held.
func (r *Runner) sighting() sighting {
	c := &r.call
	s := sighting{
		Trouble: Trouble{Name: c.Name(), State: Hanging, Age: r.ticks.age},
		runner:  r, kind: c.Kind, identity: c.identity(0), abandoned: r.ticks.abandoned,
		method: c.methodIdentity(), caller: c.callerIdentity(), key: c.keyIdentity(),
	}
	switch {
	case r.state == left:
		s.State = StillRuns
	case c.Kind == Task && r.ticks.overdue < hangTime:
		s.State = LongRunning
	}
	if c.Try != nil {
		s.places = c.Try.Places()
		s.onCourse = c.Try.OnCourse()
	}
	return s
}

// methodIdentity is the same for all calls of one method.
func (c *Call) methodIdentity() uint64 {
	method := Call{Kind: c.Kind, Service: c.Service, Body: []byte(c.method())}
	return method.identity(1)
}

// callerIdentity is the same for the calls of one method by one end user, and for those by all trusted callers.
func (c *Call) callerIdentity() uint64 {
	h, _ := header.Parse(c.Body, header.EndUser)
	caller := Call{Body: h.User}
	return caller.identity(c.methodIdentity())
}

// keyIdentity is the same for those of them that have one key.
func (c *Call) keyIdentity() uint64 {
	key := Call{Bucket: c.Bucket, Key: c.Key}
	return key.identity(c.callerIdentity())
}

// refuseRepeats has callers' calls refused that would most likely hang too. A deferred call is parked instead.
func (p *Pool) refuseRepeats(seen []sighting) {
	counts := make(map[uint64]int)
	hung := make(map[uint64]*Failure)
	count := func(s *sighting, identity uint64, most int) {
		counts[identity]++
		if counts[identity] == most {
			hung[identity] = fail(Refused, "%d calls like %s hang on this node, so no more are begun: mend it, and restart the node", most, s.Name)
		}
	}
	for i := range seen {
		s := &seen[i]
		if s.kind.deferred() {
			continue
		}
		count(s, s.key, mostOfACaller)
		if counts[s.key] <= countedOfAKey && counts[s.caller] < mostOfACaller { // no key or user has the others refused
			count(s, s.caller, mostOfACaller)
			count(s, s.method, mostOfAMethod)
		}
		if s.abandoned >= refusalTime {
			continue
		}
		counts[s.identity]++
		if s.State == StillRuns || counts[s.identity] == mostEqualCalls {
			hung[s.identity] = fail(Refused, "%s hangs on this node, so an equal call is not begun: see ringcore cluster status", s.Name)
		}
	}
	if len(hung) == 0 {
		p.hung.Store(nil)
		return
	}
	p.hung.Store(&hung)
}

// publish logs and keeps the troubles among seen. It reports whether the watchdog is still needed.
func (p *Pool) publish(seen []sighting, closed bool) bool {
	abandoned := make(map[*Runner]bool)
	for i := range seen {
		abandoned[seen[i].runner] = seen[i].State == StillRuns
	}
	p.markTakenPlaces(seen)
	shares := sharesOf(seen)
	var troubles []Trouble
	for _, s := range pressing(seen) {
		troubles = append(troubles, s.Trouble)
		if s.State != StillRuns && s.runner.firstReport() {
			p.cfg.Logger.Warn("handler has not returned", s.attrs("elapsed", s.Age)...)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.troubles = troubles
	p.shares = shares
	for r := range p.runners {
		if !closed || !abandoned[r] {
			return true
		}
	}
	p.watched = false
	p.troubles = nil
	p.shares = nil
	p.hung.Store(nil)
	return false
}

// pressing returns the sightings to report, and overwrites seen.
func pressing(seen []sighting) []sighting {
	seen = slices.DeleteFunc(seen, func(s sighting) bool { return s.isHarmless() })
	rank := func(s sighting) int { return slices.Index([]string{Hanging, StillRuns, LongRunning}, s.State) }
	slices.SortFunc(seen, func(a, b sighting) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.Age, a.Age), cmp.Compare(a.identity, b.identity))
	})
	return seen[:min(len(seen), maxTroubles)]
}

// firstReport reports whether r's call has yet to be logged.
func (r *Runner) firstReport() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	first := !r.ticks.logged
	r.ticks.logged = true
	return first
}
