package deferred

import (
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/places"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// tasksAtOnce is how many tasks without AtOnce run in a partition at a time.
const tasksAtOnce = contain.TasksAtOnce

// One that has run for as long as a command may gives up its place, so that tasks that hang do not keep others from
// running. mostTasks bounds all of them.
const mostTasks = 16 * tasksAtOnce

// startedTasks is what a runner knows of its tasks since its replica last began to lead.
type startedTasks struct {
	tries    map[uint64]*taskTry  // by Identity, until a step has taken the outcome
	shared   map[uint64]time.Time // when those of class tasks.Shared began, until they return
	outcomes []tasks.Outcome
	backlog  tasks.Backlog
	checked  time.Time // when a step has last shown that this replica leads, and which tries still count
}

// outcome is the end of a try. It is ignored if the lead has been lost since that began.
type outcome struct {
	tasks.Outcome
	of *startedTasks
}

// taskStep is what a step does about tasks.
type taskStep struct {
	tasks.Step
	claim *places.Claim // nil if the partition has no tasks
	check []*taskTry    // the step leaves those whose records are gone
	term  uint64        // in which it has run
}

// do is the last part of a step, so that it starts no task which an earlier part has cancelled.
func (s *taskStep) do(store calls.Store, r calls.Leader, cursors calls.Cursors) error {
	s.term = r.Term()
	s.check = slices.DeleteFunc(s.check, func(t *taskTry) bool { return store.Has(t.key) })
	if _, listed := cursors[hidden.Tasks]; !listed {
		return nil
	}
	return s.Pick(store)
}

// policyOf returns the policy of a task. It fails if this release is known to lack the task.
func (r *runner) policyOf(c *calls.Call) (taskcall.Policy, error) {
	if declarer, ok := r.v.Service.Proto.(taskcall.Declarer); ok {
		return declarer.TaskPolicy(c.Body)
	}
	return taskcall.Policy{}, nil
}

func (r *runner) classOf(c *calls.Call) tasks.Class {
	if c.Envelope().Canceled {
		return tasks.Canceled
	}
	if policy, _ := r.policyOf(c); policy.AtOnce > 0 {
		return tasks.Class{Name: policy.Name, AtOnce: policy.AtOnce}
	}
	return tasks.Shared
}

// taskRoom is how many more tasks of class tasks.Shared may be started.
func (r *runner) taskRoom() int {
	room := tasksAtOnce
	limit := r.Handlers.HandlerLimit()
	for _, began := range r.tasks.shared {
		if limit < 0 || time.Since(began) < limit {
			room--
		}
	}
	return min(room, mostTasks-len(r.tasks.shared))
}

// mayHavePlace reports whether it is worth a step to ask for a place for a class.
func (r *runner) mayHavePlace(class tasks.Class) bool {
	if class == tasks.Shared {
		return r.taskRoom() > 0
	}
	return !r.places.InLine(r.woken, class)
}

// untilTasks is the time until a task is to be started, or those that run are to be checked.
func (r *runner) untilTasks(now time.Time) time.Duration {
	next, ok := r.lanes[hidden.Tasks]
	if !ok {
		return longestSleep
	}
	wait := longestSleep
	if ts := r.tasks; ts != nil {
		if len(ts.tries) > 0 || len(ts.backlog.Waiting) > 0 && !r.paused {
			wait = time.Until(ts.checked.Add(recheck))
		}
		next = ts.backlog.Unseen.Time
		for class := range ts.backlog.Waiting {
			if r.mayHavePlace(class) {
				next = 0
			}
		}
	}
	if r.paused || next == tasks.End.Time {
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
			tries:   make(map[uint64]*taskTry),
			shared:  make(map[uint64]time.Time),
			backlog: tasks.Backlog{Unseen: tasks.Position{Time: first}},
		}
	}
	ts := r.tasks
	if ts == nil {
		return taskStep{}
	}
	s := taskStep{claim: r.places.Claim(r.woken)}
	s.Step = tasks.Step{
		Outcomes: ts.outcomes, Running: make(map[uint64]uint64, len(ts.tries)), Backlog: ts.backlog.Clone(),
		ClassOf: r.classOf, Room: r.taskRoom(), Claim: s.claim.Take,
	}
	for id, t := range ts.tries {
		s.Running[id] = t.call.Time
	}
	if time.Since(ts.checked) >= recheck {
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
	if listed && !r.v.Paused() {
		ts.backlog = s.Backlog
		for i := range s.Start {
			r.startTry(&s.Start[i], s.term)
		}
		ts.noteMoves(s.Moved)
		r.places.Leave(r.woken, ts.backlog.Waiting)
	} else {
		s.claim.Revoke()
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
		delete(ts.tries, id)
	}
	ts.outcomes = left
}

// first is a time that no task is before; tasks.End.Time if there is none.
func (ts *startedTasks) first() uint64 {
	first := ts.backlog.First()
	for _, t := range ts.tries {
		first = min(first, t.call.Time, t.movedTo)
	}
	return first
}

// startTry starts a try of c, which has its place.
func (r *runner) startTry(c *calls.Call, term uint64) {
	ts := r.tasks
	t := newTry(r, c, term)
	ts.tries[c.Identity()] = t
	class := r.classOf(c)
	if class == tasks.Shared {
		ts.shared[c.Identity()] = time.Now()
	}
	r.Tasks.Go(func() {
		o := t.run()
		if class.AtOnce > 0 { // only now, even if the lead was lost long ago
			r.places.Release(class)
		}
		r.post(func(n *news) { n.outcomes = append(n.outcomes, outcome{o, ts}) })
	})
}

// stopTasks ends the running tasks, and forgets them: the next leader runs them again.
func (r *runner) stopTasks() {
	if r.tasks == nil {
		return
	}
	for _, t := range r.tasks.tries {
		t.end()
	}
	r.tasks = nil
	r.places.Leave(r.woken, nil)
}
