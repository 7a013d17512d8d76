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
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/messages"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/places"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

const (
	// recheck is how often a follower with overdue calls looks whether it leads, and a leader with running tasks
	// whether it still does.
	recheck = 250 * time.Millisecond
	// deliveryTime is how old a message is before a follower looks whether it has been delivered.
	deliveryTime = time.Second
	// longestSleep bounds how late a timer is after the wall clock has jumped.
	longestSleep = 10 * time.Second
)

// runner moves the deferred calls of one slot on. Times are those of package hidden.
type runner struct {
	*env.Env
	part  *Part
	v     *slot.Vnode
	woken chan struct{}

	// Part.mu guards these.
	news                     news
	firstTimer, firstMessage uint64            // for Status; 0 if there is none
	due                      []clustertime.Due // for Part.Due

	standing  standing
	paused    bool           // an operator has paused the service's calls
	notBefore time.Time      // of the next step, after one has failed
	backoff   system.Backoff // between steps that fail
	probeAt   time.Time      // see probeLeader; zero unless due calls are left to another leader

	lanes        calls.Cursors
	queueID      uint64 // the next step's timers.Step.FromID
	needsSearch  bool   // the slot's file may have calls that lanes lacks
	needsRecount bool   // the partition's counts may be wrong

	outboxes  map[hidden.Lane]*outbox
	delivered []calls.Call      // to be deleted by the next step
	answers   []messages.Answer // for the next step
	sending   []hidden.Lane     // the outboxes with messages that may have run, as of the last step that has succeeded
	holdEnds  <-chan struct{}   // nil unless new batches wait; see slot.Table.HoldSpanning

	tasks     *startedTasks // nil while there are none, and after the lead is lost
	places    *places.Pool  // of the service
	lead      *lead         // nil until a step has met tasks, and after the lead is lost
	surveying bool          // see survey

	counting counting
}

func newRunner(d *Part, v *slot.Vnode) *runner {
	return &runner{
		Env: d.env, part: d, v: v, woken: make(chan struct{}, 1), places: d.places[v.ID.Service],
		lanes: make(calls.Cursors), outboxes: make(map[hidden.Lane]*outbox),
		counting: counting{next: time.Now().Add(shortestCountPause)},
	}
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
		r.holdEnds = r.part.slots.HoldEnds()
		r.paused = r.v.Paused()
		r.publishDue()
		r.survey()
		r.countIfDue()
		wait := max(r.untilDue(), time.Until(r.notBefore), r.untilRested())
		if wait <= 0 {
			r.advance()
			continue
		}
		timer.Reset(min(wait, longestSleep))
		select {
		case <-timer.C:
		case <-r.woken:
		case <-r.holdEnds:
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

// hasBookkeeping reports whether there is work that runs none of the service's code, and waits for no time.
func (r *runner) hasBookkeeping() bool {
	return r.needsSearch || r.needsRecount || len(r.delivered) > 0 || len(r.answers) > 0
}

// untilDue is the time until there is something to do.
func (r *runner) untilDue() time.Duration {
	if r.hasBookkeeping() || r.tasks != nil && len(r.tasks.outcomes) > 0 {
		return 0
	}
	now := r.Now()
	_, untilMessages := r.sendable()
	return min(r.untilTimers(now), r.untilTasks(now), untilMessages, longestSleep)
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
	r.delivered = nil
	r.answers = nil
	r.detachTasks()
	if leader == "" {
		r.standing = leaderless
		return
	}
	r.standing = following
	r.needsRecount = false // the leader counts by itself
	r.probeLeader()
}

// settle waits until the store has all that was noticed so far, and shows it in scans.
func (r *runner) settle() error { return cmp.Or(r.v.Idle(r.Ctx), r.v.Store.Sync()) }

// look corrects the lanes by the slot's own records.
func (r *runner) look() error {
	r.queueID = 0
	if err := r.settle(); err != nil {
		return err
	}
	if r.needsSearch {
		return r.search()
	}
	return r.catchUp()
}

// search adds the lanes that have calls in the slot's file.
func (r *runner) search() error {
	found, err := calls.Lanes(r.v.Store.Ascend)
	for l, t := range found {
		r.lanes.Lower(l, t)
	}
	if t, ok := found[hidden.Tasks]; ok {
		r.noticeTasks(t)
	}
	counts, stored := countsOf(r.v)
	dropped := !stored && (len(found) > 0 || counts.Parked > 0)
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
	oldestFirst := slices.SortedFunc(maps.Keys(r.lanes), func(a, b hidden.Lane) int { return cmp.Compare(r.lanes[a], r.lanes[b]) })
	recently := hidden.Time(r.Now().Add(-deliveryTime))
	stuck := false // there may be an outbox for every partition, and the oldest one that is stuck is enough to know
	for _, l := range oldestFirst {
		from := r.lanes[l]
		// An ID in the future says nothing about a message's age: IDs stay ahead after the clock is set back.
		if l.IsOutbox() && (stuck || from > recently && from <= hidden.Time(r.Now())) {
			continue
		}
		first, err := r.v.FirstCall(l, from)
		if err != nil {
			return err
		}
		if l.IsOutbox() && first == from {
			stuck = true
		}
		if first == 0 {
			delete(r.lanes, l)
		} else {
			r.lanes[l] = first
		}
	}
	return nil
}
