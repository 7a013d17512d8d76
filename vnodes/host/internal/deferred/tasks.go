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
	tries    map[uint64]*taskTry // by Identity, until a step has taken the outcome
	limited  map[tasks.Class]*limitedClass
	outcomes []tasks.Outcome
	backlog  tasks.Backlog
	checked  time.Time     // when a step has last shown that this replica leads, and which tries still count
	lastStep time.Duration // see stallTime
	passed   uint64        // see tasks.Step.Passed
	detached chan struct{} // closed when the runner takes no more outcomes of these tries
}

// outcome is the end of a try. If the lead has been lost since that began, the runner ignores it, and the try relays it.
type outcome struct {
	tasks.Outcome
	of *startedTasks
}

func (r *runner) classOf(c *calls.Call) tasks.Class {
	policy, _ := r.v.Service.TaskPolicy(c.Body) // the try reports a task that is lacking
	return tasks.ClassOf(c, &policy)
}

// loads counts the running tries. One that has run for as long as a command may gives up its place, so that tasks that
// hang do not keep others of their name from running.
func (r *runner) loads() (all tasks.Loads) {
	limit := r.Handlers.HandlerLimit()
	now := time.Now()
	for _, t := range r.tasks.tries {
		if t.returned {
			continue
		}
		load := all.Of(t.class)
		load.Add(&t.call)
		if limit >= 0 && now.Sub(t.began) >= limit {
			load.Long++
		}
	}
	return all
}

// mayHavePlace reports whether it is worth a step to ask for a place for a class.
func (r *runner) mayHavePlace(class tasks.Class) bool {
	switch class.Scope {
	case tasks.Partition:
		loads := r.loads()
		return loads.Of(class).Room() > 0
	case tasks.Cluster:
		l := r.tasks.limited[class]
		return l == nil || l.sort == nil
	default:
		return !r.places.InLine(r.woken, class)
	}
}

// mayStartTasks reports whether it is worth a step to pick tasks.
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

// noticeTasks has the tasks from time t on looked at.
func (r *runner) noticeTasks(t uint64) {
	if r.tasks != nil {
		r.tasks.backlog.Notice(t)
	}
}

// planTasks returns what the next step is to do about tasks.
func (r *runner) planTasks() taskStep {
	if first, listed := r.lanes[hidden.Tasks]; listed && r.tasks == nil {
		r.tasks = &startedTasks{
			tries:    make(map[uint64]*taskTry),
			backlog:  tasks.Backlog{Unseen: tasks.Position{Time: first}},
			passed:   tasks.End.Time,
			detached: make(chan struct{}),
		}
	}
	ts := r.tasks
	if ts == nil {
		return taskStep{}
	}
	s := taskStep{r: r, places: r.places.Claim(r.woken), batch: tries.Batch{Table: r.Tries}}
	s.Step = tasks.Step{
		Outcomes: ts.outcomes, Running: make(map[uint64]uint64, len(ts.tries)), Backlog: ts.backlog.Clone(),
		ClassOf: r.classOf, Loads: r.loads(), Claim: s.places.Take, Passed: ts.passed,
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
	ts.planLimited(&s, hidden.Time(r.Now()), rechecks)
	if rechecks {
		s.check = slices.Collect(maps.Values(ts.tries))
		ts.checked = time.Now()
	}
	return s
}

// startTasks takes over what a step has done about tasks.
func (r *runner) startTasks(s *taskStep) {
	ts := r.tasks
	if ts == nil {
		return
	}
	for _, t := range s.check {
		t.end()
	}
	_, listed := r.lanes[hidden.Tasks]
	if s.picked && !r.v.Paused() {
		ts.backlog = s.Backlog
		ts.passed = s.Passed
		if !slices.ContainsFunc(ts.outcomes, storesTaskAgain) { // the step takes such a task for one that still runs
			r.pickedAt = s.event
		}
		used := ts.settleTickets(s)
		for i := range s.Start {
			t := newTry(r, &s.Start[i], s.batch.Tries[i], s.tenure)
			if i < len(used) {
				t.permit = used[i].permit
				t.overdue = used[i].overdue
			}
			r.startTry(t)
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
		ts.checked = time.Time{} // most likely it was cancelled, and is to end at once
	}
}

// forgetTaken forgets the tries whose outcomes a step has taken, which are all but the last ones, left.
func (ts *startedTasks) forgetTaken(left []tasks.Outcome) {
	for i := range len(ts.outcomes) - len(left) {
		id := ts.outcomes[i].Task.Identity()
		ts.backlog.Notice(ts.tries[id].movedTo)
		close(ts.tries[id].taken)
		delete(ts.tries, id)
	}
	ts.outcomes = left
}

// first is a time that no task is before; tasks.End.Time if there is none.
func (ts *startedTasks) first() uint64 {
	first := ts.firstUnqueued()
	for _, l := range ts.limited {
		first = min(first, l.first())
	}
	return first
}

// firstUnqueued is first without the tasks of ts.limited.
func (ts *startedTasks) firstUnqueued() uint64 {
	first := min(ts.backlog.First(), ts.passed)
	for _, t := range ts.tries {
		first = min(first, t.call.Time, t.movedTo)
	}
	return first
}

// startTry starts a try that has its place or its permit.
func (r *runner) startTry(t *taskTry) {
	ts := r.tasks
	ts.tries[t.call.Identity()] = t
	started := r.Tries.Go(func() {
		defer r.Tries.End(t.entry)
		o := t.run()
		o.Token = t.entry.Token
		if t.class.Scope == tasks.Node { // only now, even if the lead was lost long ago
			r.places.Release(t.class)
		}
		r.post(func(n *news) { n.outcomes = append(n.outcomes, outcome{o, ts}) })
		t.awaitStored(&o)
		if t.abandoned {
			t.relayLateSuccess()
		}
	})
	if !started {
		t.releasePermit(nil)
		r.Tries.End(t.entry)
	}
}

// detachTasks forgets the running tries, which turn to the partition's next leader.
func (r *runner) detachTasks() {
	r.lead = nil
	ts := r.tasks
	if ts == nil {
		return
	}
	close(ts.detached)
	ts.dropQueues()
	if len(ts.tries) > 0 {
		r.Tries.Go(func() { r.keepClaims(slices.Collect(maps.Values(ts.tries))) })
	}
	r.tasks = nil
	r.places.Leave(r.woken, nil)
}
