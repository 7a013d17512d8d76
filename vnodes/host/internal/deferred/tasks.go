package deferred

import (
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// startedTasks is what a runner knows of its tasks since its replica last began to lead.
type startedTasks struct {
	tries    map[uint64]*taskTry // the started tries, by their task's Identity, until a step has committed the outcome
	limited  map[tasks.Class]*limitedClass
	mayAsk   bool // for permits, as far as the partition goes: see askForPermits
	outcomes []tasks.Outcome
	sequels  *sequels // for the next step; nil unless a worker offers its slot
	backlog  tasks.Backlog
	checked  time.Time     // when a step last checked that this replica leads, and that the running tries are valid
	slowStep time.Duration // how long recent steps have taken: see stallTime
	passed   uint64        // the earliest time of the tasks that were skipped because an earlier leader's try still runs
	detached chan struct{} // closed when the runner takes no more outcomes of these tries
}

func (r *runner) classOf(c *calls.Call) tasks.Class {
	policy, _ := r.v.Service.TaskPolicy(c.Body) // if the service does not declare the task, its try reports that
	return tasks.ClassOf(c, &policy)
}

// loads counts the running tries by class. A try that has run longer than the time limit of a command no longer counts
// against the partition's concurrency limit, so that tasks that hang do not block others of their name.
// It appends to all, which is empty.
func (r *runner) loads(all tasks.Loads) tasks.Loads {
	limit := r.Handlers.HandlerLimit()
	for _, t := range r.tasks.tries {
		if t.returned {
			continue
		}
		load := all.Of(t.class)
		load.Add(&t.call)
		if limit >= 0 && t.hasRunFor(limit) {
			load.Long++
		}
	}
	return all
}

// mayHavePlace reports whether a waiting task of the class might get past its concurrency limit now, so that running a
// step for it is worthwhile.
func (r *runner) mayHavePlace(class tasks.Class) bool {
	if !r.isServed(class) {
		return false
	}
	switch class.Scope {
	case tasks.Partition:
		loads := r.loads(nil)
		return loads.Of(class).Room() > 0
	case tasks.Cluster:
		l := r.tasks.limited[class]
		return l == nil || l.sort == nil
	default:
		return !r.places.InLine(r.woken, class)
	}
}

// mayStartTasks reports whether tasks may start: the service is not paused, the runner is not waiting to hear which
// tries of earlier leaders still run, and the node accepts new tries.
func (r *runner) mayStartTasks() bool {
	awaitsSurvey := r.lead != nil && !r.lead.surveyed
	return !r.paused && !awaitsSurvey && !r.Tries.Held()
}

// untilTasks is the time until a task is to be started, or those that run are to be checked.
func (r *runner) untilTasks(now time.Time) time.Duration {
	next, ok := r.lanes[hidden.Tasks]
	if !ok {
		return longestSleep
	}
	wait := longestSleep
	mayStart := r.mayStartTasks()
	if ts := r.tasks; ts != nil {
		waiting := len(ts.backlog.Waiting)+len(ts.limited) > 0 && !r.paused
		if len(ts.tries) > 0 || waiting || ts.passed != tasks.End.Time {
			wait = time.Until(ts.checked.Add(recheck))
		}
		next = ts.backlog.Unseen.Time
		for class := range ts.backlog.Waiting {
			if r.mayHavePlace(class) {
				next = 0
			}
		}
		for _, l := range ts.limited {
			if l.needsStep(hidden.Time(now)) {
				next = 0
			}
		}
	}
	if !mayStart || next == tasks.End.Time {
		return wait
	}
	due := tasks.Due(next, hidden.Time(now))
	return min(wait, time.UnixMicro(int64(due)).Sub(now))
}

// noticeTasks makes the next step scan the stored tasks from the due time t on.
func (r *runner) noticeTasks(t uint64) {
	if r.tasks != nil {
		r.tasks.backlog.Notice(t)
	}
}

// planTasks fills the empty s with what the next step is to do about tasks.
func (r *runner) planTasks(s *taskStep, memory *taskMemory) {
	if first, listed := r.lanes[hidden.Tasks]; listed && r.tasks == nil {
		r.tasks = &startedTasks{
			tries:    make(map[uint64]*taskTry),
			backlog:  tasks.Backlog{Unseen: tasks.Position{Time: first}},
			passed:   tasks.End.Time,
			detached: make(chan struct{}),
		}
	}
	s.adopt = r.adopt
	r.adopt = nil
	ts := r.tasks
	if ts == nil {
		return
	}
	memory.places = *r.places.Claim(r.woken)
	s.r = r
	s.sequels = ts.sequels
	ts.sequels = nil
	s.places = &memory.places
	s.batch = tries.Batch{Table: r.Tries}
	s.Step = tasks.Step{
		Outcomes: ts.outcomes, Running: memory.running, Backlog: ts.backlog.Clone(), Passed: ts.passed,
		ClassOf: memory.classOf, Loads: r.loads(memory.loads[:0]), Claim: memory.takePlace, Served: memory.isServed, Start: memory.start[:0],
	}
	if l := r.lead; l != nil && l.surveyed {
		s.surveyed = &l.tenure
		s.Elsewhere = l.elsewhere
		s.Doubted = l.doubted
	}
	for id, t := range ts.tries {
		s.Running[id] = t.call.Time
	}
	rechecks := time.Since(ts.checked) >= recheck
	ts.planLimited(s, hidden.Time(r.Now()), rechecks)
	if rechecks {
		s.check = slices.Collect(maps.Values(ts.tries))
		ts.checked = time.Now()
	}
}

// startTasks applies the results of a committed step. It cancels the tries that are no longer valid, starts the picked
// tasks, and forgets the tries whose outcomes are now stored.
func (r *runner) startTasks(s *taskStep) {
	ts := r.tasks
	if ts == nil {
		return
	}
	for _, t := range s.invalid {
		t.end()
	}
	for _, t := range s.check {
		t.executor.check(t)
	}
	_, listed := r.lanes[hidden.Tasks]
	if s.picked && !r.v.Paused() {
		ts.backlog = s.Backlog
		ts.passed = s.Passed
		if !slices.ContainsFunc(ts.outcomes, storesTaskAgain) { // the step has skipped a task stored for a retry, as still running
			r.pickedAt = s.event
		}
		used := ts.settleTickets(s)
		claimed := s.sequels.close()
		for i := range s.Start {
			t := newTry(r, &s.Start[i], s.batch.Tries[i], s.tenure)
			if i < len(used) {
				t.permit = used[i].permit
				t.overdue = used[i].overdue
			}
			if next := findSequel(claimed, &t.call); next != nil {
				r.startSequel(t, next)
			} else {
				r.startTry(t)
			}
		}
		r.queueFound(s.Found)
		ts.noteMoves(s.Moved)
		r.places.Leave(r.woken, ts.backlog.Waiting)
	} else {
		s.revoke()
	}
	if r.lead == nil || r.lead.tenure != s.tenure {
		ts.dropQueues()
		r.beginLead(s.tenure, s.lastID)
	}
	ts.forgetTaken(s.Outcomes)
	if len(s.adopted) > 0 {
		r.startAdopted(s)
	}
	switch first := ts.first(); {
	case first == tasks.End.Time:
		delete(r.lanes, hidden.Tasks)
		r.tasks = nil
	case listed:
		r.lanes[hidden.Tasks] = first
	}
}

func storesTaskAgain(o tasks.Outcome) bool { return o.Err != nil }

func (ts *startedTasks) noteMoves(moves []tasks.Move) {
	for _, m := range moves {
		t := ts.tries[m.Identity]
		t.movedTo = min(t.movedTo, m.Time)
		ts.checked = time.Time{} // check the tries at once: a record that has moved most likely means a cancel
	}
}

// forgetTaken forgets the tries whose outcomes a step has committed. left is the tail of ts.outcomes for which the step
// had no room.
func (ts *startedTasks) forgetTaken(left []tasks.Outcome) {
	for i := range len(ts.outcomes) - len(left) {
		id := ts.outcomes[i].Task.Identity()
		t := ts.tries[id]
		ts.backlog.Notice(t.movedTo)
		if !t.hasRunFor(0) { // no worker has got it. If the record has a node's claim, that outcome has not moved it
			ts.backlog.Notice(t.call.Time)
		}
		close(t.taken)
		delete(ts.tries, id)
	}
	ts.outcomes = left
}

// first returns a lower bound on the due times of all tasks; tasks.End.Time if there are none.
func (ts *startedTasks) first() uint64 {
	first := ts.firstUnqueued()
	for _, l := range ts.limited {
		first = min(first, l.first())
	}
	return first
}

// firstUnqueued is like first, but leaves out the tasks that are queued for a permit.
func (ts *startedTasks) firstUnqueued() uint64 {
	first := min(ts.backlog.First(), ts.passed)
	for _, t := range ts.tries {
		first = min(first, t.call.Time, t.movedTo)
	}
	return first
}

// startTry runs a try on a new goroutine. Its concurrency limit or its Limit has already admitted it.
func (r *runner) startTry(t *taskTry) {
	if !t.needsWorker() {
		r.launch(t, onNode{})
		return
	}
	r.Tries.End(t.entry)
	r.launch(t, newStandIn(t))
}

func (r *runner) launch(t *taskTry, by executor) {
	t.executor = by
	r.tasks.tries[t.call.Identity()] = t
	started := r.Tries.Go(t.run)
	if started {
		return
	}
	t.releasePermit(nil)
	if t.executor.belongsToNode() {
		r.Tries.End(t.entry)
	}
}

// returnOutcome passes the outcome of t to its runner.
func (t *taskTry) returnOutcome(o *tasks.Outcome) {
	o.Token = t.token()
	t.outcome = *o
	t.releasePlace()
	t.r.post(func(n *news) { n.returned = append(n.returned, t) })
}

// releasePlace ends the time in which a try counts against AtOnce. That goes on when its replica stops leading.
func (t *taskTry) releasePlace() {
	if t.class.Scope == tasks.Node {
		t.r.places.Release(t.class)
	}
}

// detachTasks lets go of the running tries when this replica stops leading. They keep running, and report to the
// partition's next leader: see relay.go. Stand-ins end, and the next leader adopts their tries.
func (r *runner) detachTasks() {
	r.lead = nil
	ts := r.tasks
	if ts == nil {
		return
	}
	close(ts.detached)
	ts.dropQueues()
	for id, t := range ts.tries {
		if !t.executor.belongsToNode() {
			t.end()
			delete(ts.tries, id)
		}
	}
	if len(ts.tries) > 0 {
		r.Tries.Go(func() { r.keepClaims(slices.Collect(maps.Values(ts.tries))) })
	}
	r.tasks = nil
	r.places.Leave(r.woken, nil)
}
