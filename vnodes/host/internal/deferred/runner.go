package deferred

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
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
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/quiesce"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

const (
	// recheck is the polling interval of a runner: a follower with overdue calls checks whether it has become the
	// leader, and a leader with running tasks whether it still is.
	recheck = 250 * time.Millisecond
	// deliveryTime is how old a message is before a follower looks whether it has been delivered.
	deliveryTime = time.Second
	// catchUpTime is how long a follower assumes that the leader has already run its due timers, before it reports them
	// as overdue.
	catchUpTime = time.Second
	// trustTime is how long a follower leaves due calls to a leader from which it keeps hearing, before it looks whether
	// they have run.
	trustTime = time.Second
	// restCheck is the polling interval during a lull: a pause of slow timers and messages that a backup or a resize
	// has asked for.
	restCheck = 20 * time.Millisecond
	// lingerTime is how long a runner without calls may wait for another, before it ends.
	lingerTime = time.Second
	// longestSleep bounds how late a timer is after the wall clock has jumped.
	longestSleep = 10 * time.Second
)

// runner is the goroutine that makes one replica's timers, messages and tasks happen when they are due. It does so by
// steps: internal commands that the vnode runs only if it leads the partition.
//
// Polling the store would keep thousands of idle partitions busy, and a timer in memory for each call would grow with
// the backlog. Scheduling only on the leader fails too: an idle partition elects no new leader until somebody asks, so
// the timers of a dead leader would never fire. So every replica with calls has a runner, which keeps just one time for
// each lane (a stored queue, sorted by due time), and sleeps until the earliest. The invariants are:
//   - No call is due before the time of its lane, except for those still in news or awaiting a search. A time that is
//     too early costs only a needless step.
//   - A step works on copies, which the runner adopts after the commit. So a failed step skips no call.
//   - The stored records alone decide what runs. Everything here can be rebuilt after a crash.
//
// Times of type uint64 are Unix microseconds, as in package hidden.
type runner struct {
	*env.Env
	part     *Part
	v        *slot.Vnode
	observer *observer
	woken    chan struct{}

	// polling says that the runner follows another replica, and wakes within recheck. The calls that its leader writes
	// can wait in the news until then.
	polling atomic.Bool

	// Part.mu guards these.
	news       news
	firstTimer uint64            // when the earliest timer is due, for Status; 0 if there is none
	due        []clustertime.Due // when each lane is next due, for simulations: see Part.Due

	standing  standing
	paused    bool           // an operator has paused the service's calls
	notBefore time.Time      // the earliest time for the next step, after one has failed
	backoff   system.Backoff // between steps that fail
	leftAt    time.Time      // when it began to leave due calls to another leader; zero if it does not
	probeAt   time.Time      // when to check next that the leader still leads; zero unless due calls are left to it

	trustedSince time.Time // when it began to leave due calls to a busy leader without a look; zero if it does not
	lookedAt     uint64    // when it last looked at its store

	lanes        calls.Cursors // the earliest due time in the lane of timers and retries, and in that of tasks
	queueID      uint64        // the ID at which the next step resumes among timers of equal time
	needsSearch  bool          // the replica's file may have calls that lanes does not cover
	needsRecount bool          // the partition's stored counts of calls may be wrong

	sender sender

	tasks     *startedTasks // nil while there are no tasks, and after this replica has stopped leading
	places    *places.Pool  // the node's concurrency limits for the service's tasks
	lead      *lead         // what is known of earlier leaders' tries; nil until a step has met tasks, and on a follower
	pickedAt  uint64        // observer.events at the last step that picked tasks; it has seen all written until then
	adopt     []tasks.Try   // the claims that the next step is to adopt
	surveying bool          // the members are being asked which tries they still run

	counting  counting
	spareStep *step // a committed one, for its memory; see newStep
}

func newRunner(d *Part, o *observer) *runner {
	r := &runner{
		Env: d.env, part: d, v: o.v, observer: o, woken: make(chan struct{}, 1), places: d.places[o.v.ID.Service],
		lanes: make(calls.Cursors), counting: counting{next: time.Now().Add(shortestCountPause)},
	}
	r.sender.r = r
	return r
}

// run takes a step whenever something is due, until no call is left or the vnode has stopped.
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
		r.followWorkers()
		r.publishDue()
		r.survey()
		r.countIfDue()
		wait, polls := r.untilAdvance()
		if wait <= 0 {
			r.advance()
			continue
		}
		r.polling.Store(polls)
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
		r.polling.Store(false)
	}
}

// untilAdvance returns how long the runner is to sleep. polls says that it is a follower which only waits for its next check.
func (r *runner) untilAdvance() (wait time.Duration, polls bool) {
	wait = time.Until(r.notBefore)
	if wait > 0 {
		return wait, r.standing == following && wait <= recheck
	}
	wait = r.untilDue()
	if wait <= 0 && r.trustsLeader() {
		return recheck, true
	}
	r.trustedSince = time.Time{}
	return wait, false
}

// trustsLeader reports whether a follower may leave its due calls to the leader for now, without a look at its store.
//
// A follower of a busy partition always has due calls, which the leader is just running. A look costs a sync and a scan, and
// serves only to notice a leader that has failed. So while the leader keeps sending entries, one look in each trustTime
// is enough. Once the leader has been silent for recheck, the follower looks as often as without this.
func (r *runner) trustsLeader() bool {
	log := r.v.Log()
	if r.standing != following || r.needsSearch || r.needsRecount || log == nil || !log.HeardWithin(recheck) {
		return false
	}
	if r.untilTimers(r.Now()) < -trustTime { // status would report it as overdue, perhaps long after it has run
		return false
	}
	if r.trustedSince.IsZero() {
		r.trustedSince = time.Now()
	}
	return time.Since(r.trustedSince) < trustTime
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
	if r.tasks != nil && len(r.tasks.outcomes) > 0 || len(r.adopt) > 0 {
		untilCalls = 0
	}
	if r.v.Rest() > 0 { // during a lull a step would run no timers or tasks, and only send messages
		untilCalls = max(untilCalls, restCheck)
	}
	quiescent := !r.standing.leads() && !r.sender.idle() && quiesce.Of(r.v).Quiescent()
	return min(untilCalls, r.sender.untilDue(quiescent))
}

// untilTimers returns the time until the earliest timer or retry is due.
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
	if r.relays() && !r.v.May(admission.Deferred) { // this replica has moved to another node, or may be about to
		r.detachTasks()
	}
	r.Log.Debug("deferred calls wait", "service", r.v.Service.Name, "partition", r.v.ID.Partition, "err", err)
	r.backoff.First = 20 * time.Millisecond
	r.backoff.Limit = time.Second
	r.notBefore = time.Now().Add(r.backoff.Next())
}

// stepDown is called when a step was refused because this replica does not lead. leader is empty if none is known. The
// runner can safely forget its deliveries and tries: the leader sends the batches again, whose targets drop duplicates,
// and asks all nodes which tasks still run.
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
	r.needsRecount = false // recounting is the leader's job
	r.probeLeader()
}

// firstSureTimer returns when the earliest timer is due, for Status. It returns 0 for catchUpTime after the runner has
// begun to leave calls to another leader: a replica that was down still has timers that have long run, until it has
// caught up. Nor does a timer count that has fallen due since the last look, while the runner trusts its leader.
func (r *runner) firstSureTimer() uint64 {
	first := r.lanes[hidden.Queue]
	catchesUp := !r.leftAt.IsZero() && time.Since(r.leftAt) < r.Wait(catchUpTime, roundtrip.Stream)
	unchecked := !r.trustedSince.IsZero() && first > r.lookedAt
	if catchesUp || unchecked {
		return 0
	}
	return first
}

// settle waits until all calls that the runner has heard of are durable, and so visible to scans of the store.
//
// It skips the vnode's queue if no call has changed since it last went through, and no recount is due. If each step of a
// busy partition waited in that queue twice, a task would start so long after its permit has come that its group stayed
// below its rate.
func (r *runner) settle() error {
	if r.observer.settled.Load() && !r.needsRecount {
		return r.v.Store.Sync()
	}
	mark := func(slot.Turn) { r.observer.settled.Store(true) }
	return cmp.Or(r.v.Await(r.Ctx, mark), r.v.Store.Sync())
}

// look reads the replica's store to correct when each lane is next due.
func (r *runner) look() error {
	r.queueID = 0
	now := r.Now()
	r.lookedAt = hidden.Time(now)
	overdue := r.sender.overdue(now)
	// The read below misses calls that are in this replica's log and not yet in its store. So make the observer report
	// them again when they are applied.
	forget := func(slot.Turn) { r.observer.told = stampRange{} }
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
	r.observer.counts.changes.Add(1) // invalidate the cached counts: the file may have been replaced
	counts := r.observer.counts.get(r.v)
	dropped := !counts.stored && (len(found) > 0 || counts.Parked > 0)
	// Counts that are not itemized include the timers of retention, which status could mistake for a backlog.
	overstated := !counts.Itemized() && counts.Bytes > calls.MaxPending/4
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

// catchUpOutboxes is catchUp for outboxes. There may be one for every partition, so it stops at the oldest outbox whose
// first message is still stored.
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
