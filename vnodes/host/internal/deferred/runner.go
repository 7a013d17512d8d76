package deferred

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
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

// news is what has happened since a runner last looked.
type news struct {
	any        bool
	search     bool // the slot's file may have calls that nobody has told of
	recount    bool // and its counts may be wrong
	leads      bool
	lanes      map[hidden.Lane]uint64
	deliveries []delivery
	outcomes   []outcome
}

// runner moves the deferred calls of one slot on. Times are those of package hidden.
type runner struct {
	*env.Env
	part  *Part
	v     *slot.Vnode
	woken chan struct{}

	// Part.mu guards these.
	news                     news
	firstTimer, firstMessage uint64 // for Status; 0 if there is none

	lanes   map[hidden.Lane]uint64 // as in hidden.Step, like the next
	queueID uint64
	search  bool
	recount bool
	leads   bool      // the last step has run here
	elect   bool      // and if not, no leader was known
	pause   time.Time // no step before this
	wait    system.Backoff
	paused  bool      // by an operator: see pause.go
	probeAt time.Time // see probeLeader; zero unless due calls are left to another leader

	outboxes  map[hidden.Lane]*outbox
	delivered []hidden.Call   // to be deleted by the next step
	answers   []hidden.Answer // for the next step
	sending   []hidden.Lane   // as in hidden.Step
	stepped   bool            // the last step has succeeded, so sending is current
	holdEnds  <-chan struct{} // nil unless new batches wait; see slot.Table.HoldSpanning

	tasks *tasks // nil until one is started, and after the lead is lost
}

func newRunner(d *Part, v *slot.Vnode) *runner {
	return &runner{
		Env: d.env, part: d, v: v, woken: make(chan struct{}, 1),
		lanes: make(map[hidden.Lane]uint64), outboxes: make(map[hidden.Lane]*outbox),
	}
}

// run steps whenever something is due, until no call is left or the vnode has stopped.
func (r *runner) run() {
	defer r.stopTasks()
	timer := time.NewTimer(longestSleep)
	defer timer.Stop()
	for r.takeNews() {
		r.holdEnds = r.part.slots.HoldEnds()
		r.paused = r.v.Paused()
		wait := max(r.untilDue(), time.Until(r.pause), r.untilRested())
		if wait <= 0 {
			r.try()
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

// takeNews takes the news in; false if the runner has ended.
func (r *runner) takeNews() bool {
	d := r.part
	d.mu.Lock()
	n := r.news
	r.news, r.firstTimer, r.firstMessage = news{}, r.lanes[hidden.Queue], 0
	for l, t := range r.lanes {
		if _, out := l.Target(); out {
			r.firstMessage = min(cmp.Or(r.firstMessage, t), t)
		}
	}
	ended := r.Ctx.Err() != nil || r.stopped() || r.v.Passive() || !n.any && !r.search && !r.recount && len(r.lanes) == 0
	if ended {
		delete(d.runners, r.v)
	}
	d.mu.Unlock()

	for l, t := range n.lanes {
		if o := r.outboxes[l]; o == nil || t > o.deleted { // a leader hears of its own writes again when it applies them
			lower(r.lanes, l, t)
		}
		if l == hidden.Queue && t == r.lanes[l] {
			r.queueID = 0
		}
		if l == hidden.Tasks && r.tasks != nil {
			r.tasks.next = min(cmp.Or(r.tasks.next, t), t)
		}
	}
	r.recount = r.recount || n.recount
	if r.search = r.search || n.search; n.leads && !r.leads {
		r.leads, r.pause = true, time.Time{}
	}
	for i := range n.deliveries {
		r.endDelivery(&n.deliveries[i])
	}
	for _, o := range n.outcomes {
		if o.of == r.tasks {
			r.tasks.outcomes = append(r.tasks.outcomes, o.Outcome)
		}
	}
	return !ended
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
	if r.search || r.recount || len(r.delivered)+len(r.answers) > 0 || r.tasks != nil && len(r.tasks.outcomes) > 0 {
		return 0
	}
	wait, now := longestSleep, r.Now()
	until := func(t uint64) time.Duration { return time.UnixMicro(int64(t)).Sub(now) }
	if t, ok := r.lanes[hidden.Queue]; ok && !r.paused {
		wait = min(wait, until(t))
	}
	if t, ok := r.lanes[hidden.Tasks]; ok && r.tasks != nil && len(r.tasks.running) > 0 {
		wait = min(wait, time.Until(r.tasks.checked.Add(recheck)))
		if next := r.tasks.next; next != 0 && r.taskRoom() > 0 && !r.paused {
			wait = min(wait, until(hidden.TaskDue(next, hidden.Time(now))))
		}
	} else if ok && !r.paused {
		wait = min(wait, until(hidden.TaskDue(t, hidden.Time(now))))
	}
	_, ready := r.sendable()
	return min(wait, ready)
}

// try takes a step, unless the slot's own records show that there is nothing to do.
func (r *runner) try() {
	var err error
	if r.search || !r.leads {
		err = r.look()
	}
	if err == nil && r.untilDue() <= 0 {
		err = r.step()
	}
	if err == nil {
		r.wait = system.Backoff{}
		r.probeAt = time.Time{}
		return
	}
	e, _ := errors.AsType[*wire.Error](err)
	if e != nil && e.Code == wire.NotLeader {
		// Asking for an election while a leader is known could depose one that is merely idle.
		r.leads, r.elect, r.delivered, r.pause = false, e.Message == "", nil, time.Now().Add(recheck)
		r.answers = nil
		r.recount = r.recount && r.elect // a leader counts by itself
		r.stopTasks()
		if !r.elect {
			r.probeLeader()
		}
		return
	}
	r.Log.Debug("deferred calls wait", "service", r.v.Service.Name, "partition", r.v.ID.Partition, "err", err)
	r.wait.First, r.wait.Limit = 20*time.Millisecond, time.Second
	r.pause = time.Now().Add(r.wait.Next())
}

// settle waits until the store has all that was noticed so far, and shows it in scans.
func (r *runner) settle() error { return cmp.Or(r.v.Idle(r.Ctx), r.v.Store.Sync()) }

// look moves the lanes on by the slot's own records. It is for a replica that does not lead: the calls that a leader
// has noticed may be only in its log.
func (r *runner) look() error {
	r.queueID = 0
	if err := r.settle(); err != nil {
		return err
	}
	if r.search {
		found, err := hidden.Lanes(r.v.Store.Ascend)
		for l, t := range found {
			lower(r.lanes, l, t)
		}
		if counts, stored := countsOf(r.v); !stored && (len(found) > 0 || counts.Parked > 0) {
			r.recount = true
		}
		r.search = err != nil
		return err
	}
	// A partition has an outbox for each other, and a follower only needs to know its oldest message that is stuck.
	young, stuck := hidden.Time(r.Now().Add(-deliveryTime)), false
	for _, l := range slices.SortedFunc(maps.Keys(r.lanes), func(a, b hidden.Lane) int { return cmp.Compare(r.lanes[a], r.lanes[b]) }) {
		from := r.lanes[l]
		_, out := l.Target()
		if out && (stuck || from > young && from <= hidden.Time(r.Now())) { // IDs stay ahead of a clock that was
			continue
		}
		first, err := r.v.FirstCall(l, from)
		stuck = stuck || out && first == from
		if err != nil {
			return err
		}
		if r.lanes[l] = first; first == 0 {
			delete(r.lanes, l)
		}
	}
	return nil
}

// step runs a step, and starts the deliveries and tasks that it has picked.
func (r *runner) step() error {
	r.part.mu.Lock()
	r.firstTimer = r.lanes[hidden.Queue] // the step may take long
	r.part.mu.Unlock()
	if voting := r.v.Gate().Voting; voting != nil && voting.Sole { // its scans see only durable records
		if err := r.settle(); err != nil {
			return err
		}
	}
	s := &hidden.Step{Lanes: maps.Clone(r.lanes), QueueID: r.queueID, Delivered: r.delivered, Room: tasksAtOnce, Recount: r.recount}
	r.planSending(s)
	r.stepped = false
	s.Runs, s.Removed = func(service uint32) bool { return r.Services[service] != nil }, r.removed
	if r.tasks != nil {
		s.Outcomes, s.Running, s.Room = r.tasks.outcomes, maps.Clone(r.tasks.running), r.taskRoom()
		s.Room += len(s.Outcomes)
	}
	if err := r.runStep(s); err != nil {
		return err
	}
	r.lanes, r.queueID, r.leads, r.elect, r.recount = s.Lanes, s.QueueID, true, false, false
	for i := range r.delivered {
		r.outbox(r.delivered[i].Lane).deleted = r.delivered[i].ID
	}
	r.delivered, r.answers, r.sending, r.stepped = nil, nil, s.Sending, true
	for _, batch := range s.Batches {
		r.deliver(batch)
	}
	r.startTasks(s)
	return nil
}

// post adds to the runner's news, from a delivery or a task.
func (r *runner) post(add func(*news)) {
	r.part.mu.Lock()
	defer r.part.mu.Unlock()
	add(&r.news)
	r.news.any = true
	system.Wake(r.woken)
}
