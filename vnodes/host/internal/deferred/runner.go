package deferred

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/places"
	"github.com/ringcore/ringcore/vnodes/host/internal/quiesce"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

const (
	// recheck is how often a follower with overdue calls looks whether it leads, and a leader with running tasks
	// whether it still does.
	recheck = 250 * time.Millisecond
	// deliveryTime is how old a message is before a follower looks whether it has been delivered.
	deliveryTime = time.Second
	// catchUpTime is how long a follower takes its due timers for ones that the leader has run.
	catchUpTime = time.Second
	// restCheck is how often a runner whose vnode rests looks whether the lull has ended.
	restCheck = 20 * time.Millisecond
	// lingerTime is how long a runner without calls may wait for another, before it ends.
	lingerTime = time.Second
	// longestSleep bounds how late a timer is after the wall clock has jumped.
	longestSleep = 10 * time.Second
)

// runner moves the deferred calls of one slot on. Times are those of package hidden.
type runner struct {
	*env.Env
	part     *Part
	v        *slot.Vnode
	observer *observer
	woken    chan struct{}

	// Part.mu guards these.
	news       news
	firstTimer uint64            // for Status; 0 if there is none
	due        []clustertime.Due // for Part.Due

	standing  standing
	paused    bool           // an operator has paused the service's calls
	notBefore time.Time      // of the next step, after one has failed
	backoff   system.Backoff // between steps that fail
	leftAt    time.Time      // when it began to leave due calls to another leader; zero if it does not
	probeAt   time.Time      // see probeLeader; zero unless due calls are left to another leader

	lanes        calls.Cursors // the queue and the tasks
	queueID      uint64        // the next step's timers.Step.FromID
	needsSearch  bool          // the slot's file may have calls that lanes lacks
	needsRecount bool          // the partition's counts may be wrong

	sender sender

	tasks     *startedTasks // nil while there are none, and after the lead is lost
	places    *places.Pool  // of the service
	lead      *lead         // nil until a step has met tasks, and after the lead is lost
	pickedAt  uint64        // a step has seen the tasks that were written up to this one of observer.events
	surveying bool          // see survey

	counting counting
}

func newRunner(d *Part, o *observer) *runner {
	r := &runner{
		Env: d.env, part: d, v: o.v, observer: o, woken: make(chan struct{}, 1), places: d.places[o.v.ID.Service],
		lanes: make(calls.Cursors), counting: counting{next: time.Now().Add(shortestCountPause)},
	}
	r.sender.r = r
	return r
}

// run steps whenever something is due, until no call is left or the vnode has stopped.
func (r *runner) run() {
	defer r.detachTasks()
	defer r.endCounts()
	timer := time.NewTimer(longestSleep)
	defer timer.Stop()
	for {
		n, ended := r.takeNews()
		r.learn(&n)
		if ended {
			return
		}
		holdEnds := r.part.slots.HoldEnds()
		r.paused = r.v.Paused()
		if r.tasks != nil && !r.mayStartTasks() {
			r.tasks.askForPermits(false)
		}
		r.publishDue()
		r.survey()
		r.countIfDue()
		wait := time.Until(r.notBefore)
		if wait <= 0 {
			wait = r.untilDue()
		}
		if wait <= 0 {
			r.advance()
			continue
		}
		if len(r.lanes) == 0 {
			wait = min(wait, lingerTime)
		}
		timer.Reset(min(wait, longestSleep))
		select {
		case <-timer.C:
		case <-r.woken:
		case <-holdEnds:
		case <-r.v.Stopped():
		case <-r.Ctx.Done():
		}
	}
}

func (r *runner) stopped() bool {
	select {
	case <-r.v.Stopped():
		return true
	default:
		return false
	}
}

// untilDue is the time until there is something to do.
func (r *runner) untilDue() time.Duration {
	if r.needsSearch || r.needsRecount {
		return 0
	}
	now := r.Now()
	untilCalls := min(r.untilTimers(now), r.untilTasks(now))
	if r.tasks != nil && len(r.tasks.outcomes) > 0 {
		untilCalls = 0
	}
	if r.v.Rest() > 0 { // a step only dispatches messages then
		untilCalls = max(untilCalls, restCheck)
	}
	quiescent := !r.standing.leads() && !r.sender.idle() && quiesce.Of(r.v).Quiescent()
	return min(untilCalls, r.sender.untilDue(quiescent))
}

// untilTimers is the time until the first call of the queue is to run.
func (r *runner) untilTimers(now time.Time) time.Duration {
	first, ok := r.lanes[hidden.Queue]
	if !ok || r.paused {
		return longestSleep
	}
	return time.UnixMicro(int64(first)).Sub(now)
}

// advance takes a step, unless the slot's own records show that there is nothing to do.
func (r *runner) advance() {
	var err error
	if r.needsSearch || !r.standing.leads() {
		err = r.look()
	}
	if err == nil && r.untilDue() <= 0 {
		err = r.step()
	}
	if err == nil {
		r.backoff = system.Backoff{}
		r.leftAt = time.Time{}
		r.probeAt = time.Time{}
		return
	}
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.NotLeader {
		r.stepDown(e.Message)
		return
	}
	if r.relays() && !r.v.May(admission.Deferred) { // the slot has moved, or may be about to
		r.detachTasks()
	}
	r.Log.Debug("deferred calls wait", "service", r.v.Service.Name, "partition", r.v.ID.Partition, "err", err)
	r.backoff.First = 20 * time.Millisecond
	r.backoff.Limit = time.Second
	r.notBefore = time.Now().Add(r.backoff.Next())
}

// stepDown leaves the calls to a leader, whose name is empty if none is known. What the runner forgets is safe to lose:
// that leader sends the batches again, which their targets know for repeats, and asks which tasks still run.
func (r *runner) stepDown(leader string) {
	r.notBefore = time.Now().Add(recheck)
	if r.leftAt.IsZero() {
		r.leftAt = time.Now()
	}
	r.sender.stepDown()
	r.detachTasks()
	if leader == "" {
		r.standing = leaderless
		return
	}
	r.standing = following
	r.needsRecount = false // the leader counts by itself
	r.probeLeader()
}

// firstSureTimer is the time of the first timer; 0 while that may have run elsewhere. A replica that was away still has
// such timers until it has caught up.
func (r *runner) firstSureTimer() uint64 {
	if time.Since(r.leftAt) < r.Wait(catchUpTime, roundtrip.Stream) {
		return 0
	}
	return r.lanes[hidden.Queue]
}

// settle waits until the store has all that was noticed so far, and shows it in scans.
func (r *runner) settle() error { return cmp.Or(r.v.Idle(r.Ctx), r.v.Store.Sync()) }

// look corrects the lanes by the slot's own records.
func (r *runner) look() error {
	r.queueID = 0
	overdue := r.sender.overdue(r.Now())
	// The store lacks the calls that are only in this replica's log. So those are news again when they are applied.
	forget := func(*slot.Vnode) { r.observer.told = stampRange{} }
	if err := cmp.Or(r.v.Await(r.Ctx, forget), r.v.Store.Sync()); err != nil {
		return err
	}
	if r.needsSearch {
		return r.search()
	}
	return cmp.Or(r.catchUp(), r.catchUpOutboxes(overdue))
}

// search adds the lanes that have calls in the slot's file.
func (r *runner) search() error {
	found, err := calls.Lanes(r.v.Store.Ascend)
	for l, t := range found {
		if l.IsOutbox() {
			r.sender.found(l, t)
		} else {
			r.lanes.Lower(l, t)
		}
	}
	if t, ok := found[hidden.Tasks]; ok {
		r.noticeTasks(t)
	}
	r.observer.counts.changes.Add(1) // the slot may have another file
	counts := r.observer.counts.get(r.v)
	dropped := !counts.stored && (len(found) > 0 || counts.Parked > 0)
	overstated := !counts.Itemized() && counts.Bytes > calls.MaxPending/4 // status may take retention for a backlog
	if dropped || overstated {
		r.needsRecount = true
	}
	r.needsSearch = err != nil
	r.countSoon()
	return err
}

// catchUp moves the lanes past the calls that the leader has run. Only a follower may do that: the calls that a leader
// has noticed may be only in its log.
func (r *runner) catchUp() error {
	for l, from := range r.lanes {
		first, err := r.v.FirstCall(l, from)
		if err != nil {
			return err
		}
		if first == 0 {
			delete(r.lanes, l)
		} else {
			r.lanes[l] = first
		}
	}
	return nil
}

// catchUpOutboxes is catchUp for outboxes. There may be one for every partition, so it stops at the oldest that is stuck.
func (r *runner) catchUpOutboxes(overdue calls.Cursors) error {
	oldestFirst := slices.SortedFunc(maps.Keys(overdue), func(a, b hidden.Lane) int { return cmp.Compare(overdue[a], overdue[b]) })
	for _, l := range oldestFirst {
		first, err := r.v.FirstCall(l, overdue[l])
		if err != nil || first == overdue[l] {
			return err
		}
		r.sender.caughtUp(l, first)
	}
	return nil
}
