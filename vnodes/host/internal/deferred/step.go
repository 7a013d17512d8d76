package deferred

import (
	"cmp"
	"errors"
	"maps"
	"time"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/timers"
)

// step is an internal command of a partition's leader that stores the outcomes of tasks, runs due timers, and picks the
// tasks to start. The runner plans it, the vnode's worker runs it, and the runner takes its results once it is
// committed. It works on copies, so one that fails changes nothing. Like other commands, it ends with a dispatch of
// messages.
type step struct {
	// cursors has the earliest due time of timers and of tasks, and the step advances it. Calls that the step itself
	// writes reach the runner through its news instead.
	cursors calls.Cursors
	recount bool // count the stored calls again, as after an import

	paused bool // an operator has paused the service, so only outcomes are stored and messages sent

	timers timers.Step
	tasks  taskStep

	r       *runner
	command func(calls.Store, calls.Leader) error // the method run
	memory  taskMemory
}

// newStep plans a step. It uses the memory of the last one, if that was committed. One that has failed may still be running.
func (r *runner) newStep() *step {
	s := r.spareStep
	r.spareStep = nil
	if s == nil {
		s = &step{r: r, cursors: make(calls.Cursors)}
		s.command = s.run
		s.memory.init(r)
	}
	maps.Copy(s.cursors, r.lanes)
	s.recount = r.needsRecount
	s.paused = r.paused
	s.timers = timers.Step{FromID: r.queueID}
	r.planTasks(&s.tasks, &s.memory)
	return s
}

// keepSpare keeps a committed step for newStep, unless it has grown large.
func (r *runner) keepSpare(s *step) {
	const fewTries = 16
	if len(s.memory.running) > fewTries {
		return
	}
	clear(s.cursors)
	s.tasks = taskStep{}
	s.memory.empty()
	r.spareStep = s
}

// run is the step's command. Timers and tasks are left out if the cluster is not the primary.
func (s *step) run(store calls.Store, leader calls.Leader) error {
	primary := s.r.v.May(admission.Timer)
	if s.paused && primary {
		if err := s.tasks.StoreOutcomes(store); err != nil {
			return err
		}
	}
	if !primary {
		s.skipTimersAndTasks() // the cursors can be dropped: Part.Resume searches for these calls again
		s.tasks.Outcomes = nil
		s.tasks.adopt = nil
	}
	return s.do(store, leader)
}

// do is the body of the step's command, and runs on the vnode's worker.
func (s *step) do(store calls.Store, r calls.Leader) error {
	if s.recount {
		if err := cmp.Or(store.Recount(), messages.RewindAll(store)); err != nil {
			return err
		}
	}
	if err := s.tasks.TakeOutcomes(store, r); err != nil {
		return err
	}
	run := func(c *calls.Call) error {
		if c.Kind == calls.Task {
			return tasks.Wake(store, c)
		}
		if key, isExpiry := c.ExpiringKey(); isExpiry {
			return tasks.Expire(store, r, key)
		}
		if len(c.From) > 0 {
			return messages.RunOfPair(store, r, c)
		}
		return store.Run(r, c)
	}
	return errors.Join(
		s.timers.RunDue(store, r, s.cursors, run),
		s.tasks.do(store, r, s.cursors),
	)
}

// skipTimersAndTasks keeps the step from running timers and starting tasks, by removing their cursors, which it
// returns. The step still sends messages.
func (s *step) skipTimersAndTasks() calls.Cursors {
	skipped := make(calls.Cursors)
	for _, l := range []hidden.Lane{hidden.Queue, hidden.Tasks} {
		if t, ok := s.cursors[l]; ok {
			skipped[l] = t
			delete(s.cursors, l)
		}
	}
	return skipped
}

// step runs a step, and starts the tasks that it has picked.
func (r *runner) step() error {
	began := time.Now()
	r.part.mu.Lock()
	r.firstTimer = r.firstSureTimer() // update the status first, since the step may take long
	r.part.mu.Unlock()
	// A sole replica first waits until its earlier writes are durable, because Tx.Ascend sees no others there.
	if voting := r.v.Gate().Voting; voting != nil && voting.Sole {
		if err := r.tasks.watchForStall(new(taskStep), r.settle); err != nil {
			return err
		}
	}
	s := r.newStep()
	if err := r.tasks.watchForStall(&s.tasks, func() error { return r.commit(s) }); err != nil {
		s.tasks.revoke()
		return err
	}
	r.standing = leading
	r.needsRecount = false
	r.lanes, s.cursors = s.cursors, r.lanes
	r.queueID = s.timers.FromID
	r.startTasks(&s.tasks)
	if r.tasks != nil {
		r.tasks.noteStep(time.Since(began))
	}
	r.keepSpare(s)
	return nil
}

// commit has the vnode run and commit s. Timers and tasks are left out if the service is paused.
func (r *runner) commit(s *step) error {
	var skipped calls.Cursors
	if s.paused {
		skipped = s.skipTimersAndTasks()
	}
	if err := r.v.RunOwn(r.Ctx, r.standing.mayElect(), s.command); err != nil {
		return err
	}
	maps.Copy(s.cursors, skipped)
	return nil
}
