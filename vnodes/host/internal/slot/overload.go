package slot

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/inbox"
)

// This file tells callers and operators that a vnode has more calls than it can run, and authors that it soon may.

// tooManyCalls may reach an end user, so it names no key.
const tooManyCalls = "more calls wait for this key or its partition than can run in time, so this one was not run: " +
	"try again later, or with a longer deadline; ringcore cluster status names the busiest key"

// refuseCall answers a call for which the inbox has no time or no room.
func (v *Vnode) refuseCall(r *wire.Request) {
	v.links.dropGrant(r)
	if Late(r) {
		v.env.Fail(r, wire.Deadline, "the deadline passed before the work was done")
		return
	}
	v.env.Fail(r, wire.Overload, tooManyCalls)
}

// A vnode is overloaded when it has been refusing calls or has had a long backlog for overloadedAfter.
const (
	overloadedAfter = 3 * time.Second
	overloadShown   = 20 * time.Second // after its end, so that a scrape sees it
)

// overload is the latest time in which a vnode was overloaded. Nobody changes it.
type overload struct {
	busiest      contain.Name
	since, until time.Time
}

func (o *overload) shown() bool { return o != nil && time.Since(o.until) < overloadShown }

// watchLoad checks once whether the vnode is overloaded.
func (s *shift) watchLoad() {
	v := s.v
	var busiest contain.Name
	strained := v.inbox.Strained(func(r *wire.Request) { busiest = v.nameOf(r) })
	if !strained {
		s.strained = max(s.strained-inbox.WatchTick, 0)
		return
	}
	s.strained = min(s.strained+inbox.WatchTick, overloadedAfter)
	if s.strained < overloadedAfter {
		return
	}
	now := time.Now()
	o := &overload{busiest: busiest, since: now.Add(-overloadedAfter), until: now}
	if last := v.overload.Load(); last.shown() {
		o.since = last.since
	} else {
		v.env.Log.Warn("partition is overloaded", "service", v.Service.Name, "partition", v.ID.Partition, "method", busiest.Method)
	}
	v.overload.Store(o)
}

// nameOf names a call for the status.
func (v *Vnode) nameOf(r *wire.Request) contain.Name {
	call := contain.Call{Service: v.Service.Name, Partition: r.Partition, Bucket: r.Call.Bucket, Key: r.Call.Key, Kind: contain.Command}
	if v.Service.Prompt == nil { // else the body is not a typed call, and a value could be taken for a method
		call.Body = r.Call.Body
	}
	if r.Op == wire.OpRead {
		call.Kind = contain.Query
	}
	return call.Name()
}

// Overloaded names the busiest call of each vnode that is overloaded, or has just been.
func (t *Table) Overloaded() (all []contain.Trouble) {
	for _, v := range t.WithFallbacks() {
		if o := v.overload.Load(); o.shown() {
			all = append(all, contain.Trouble{Name: o.busiest, State: contain.Overloaded, Age: o.until.Sub(o.since)})
		}
	}
	return all
}

const (
	slowCommandTime = 20 * time.Millisecond
	// A slow run adds slowWeight to its method's score, and a quick one takes 1 away. So the score rises if over a fifth
	// of the runs are slow, and reaches slowScore after ten in a row.
	slowWeight     = 4
	slowScore      = 10 * slowWeight
	slowMethodsMax = 16
)

// slowMethods has the scores of the methods that have lately been slow. Worker only.
type slowMethods map[string]int

// note counts a run, and reports whether its method is regularly slow.
func (m *slowMethods) note(method string, slow bool) bool {
	score, known := (*m)[method]
	if slow {
		score += slowWeight
	} else {
		score--
	}
	switch {
	case score <= 0, score >= slowScore:
		delete(*m, method)
	case *m == nil, !known && len(*m) == slowMethodsMax:
		*m = slowMethods{method: score}
	default:
		(*m)[method] = score
	}
	return score >= slowScore
}

// noteCommand warns of a method that is regularly slow.
func (v Turn) noteCommand(cmd []byte, took time.Duration) {
	slow := took >= slowCommandTime && !v.env.Valve.Pressed()
	if !slow && len(v.slowMethods) == 0 {
		return
	}
	method := contain.Method(cmd)
	regularly := v.slowMethods.note(method, slow)
	if !regularly {
		return
	}
	what := "a command"
	if method != "" {
		what = "the command " + method
	}
	text := fmt.Sprintf("%s is often slow, and last took %v. All keys of its partition wait meanwhile: "+
		"move calls to other systems and long computations into a task", what, took.Round(time.Millisecond))
	v.env.Warnings.Raise(v.Service.Name, nil, vnodes.Warning{Kind: "slow_command", Subject: method, Text: text, Lasts: time.Hour})
}
