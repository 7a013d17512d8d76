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

	timers timers.Step
	tasks  taskStep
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
	s := &step{
		cursors: maps.Clone(r.lanes),
		recount: r.needsRecount,
		timers:  timers.Step{FromID: r.queueID},
		tasks:   r.planTasks(),
	}
	if err := r.tasks.watchForStall(&s.tasks, func() error { return r.commit(s) }); err != nil {
		s.tasks.revoke()
		return err
	}
	r.standing = leading
	r.needsRecount = false
	r.lanes = s.cursors
	r.queueID = s.timers.FromID
	r.startTasks(&s.tasks)
	if r.tasks != nil {
		r.tasks.noteStep(time.Since(began))
	}
	return nil
}

// commit has the vnode run and commit s. Timers and tasks are left out if the service is paused, or the cluster is not
// the primary.
func (r *runner) commit(s *step) error {
	paused := r.paused
	var skipped calls.Cursors
	if paused {
		skipped = s.skipTimersAndTasks()
	}
	err := r.v.RunOwn(r.Ctx, r.standing.mayElect(), func(store calls.Store, run calls.Leader) error {
		if paused && r.v.May(admission.Timer) {
			if err := s.tasks.StoreOutcomes(store); err != nil {
				return err
			}
		}
		if !r.v.May(admission.Timer) {
			s.skipTimersAndTasks() // the cursors can be dropped: Part.Resume searches for these calls again
			s.tasks.Outcomes = nil
		}
		return s.do(store, run)
	})
	if err != nil {
		return err
	}
	maps.Copy(s.cursors, skipped)
	return nil
}
