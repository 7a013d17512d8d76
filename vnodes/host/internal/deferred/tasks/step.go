package tasks

import (
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Step is the part of a leader's step that moves tasks on: TakeOutcomes, then Pick.
type Step struct {
	Outcomes []Outcome       // the step leaves those that it has not taken
	Running  map[uint64]bool // the Identity of the tasks that run, or whose outcome waits
	Room     int             // for more tasks, once all Outcomes are taken

	// Pick sets these.
	Start []calls.Call // the tasks to run
	Next  uint64       // when the first task is due that neither runs nor is to be started; 0 if there is none

	taken map[uint64]bool // by Identity: a scan still shows what this command has deleted
}

// TakeOutcomes takes as many outcomes as fit into one turn of r.
func (s *Step) TakeOutcomes(store calls.Store, r calls.Runner) error {
	over := calls.Turn(r)
	size := 0
	for len(s.Outcomes) > 0 && size < calls.MaxBody && !over() {
		o := &s.Outcomes[0]
		if err := finish(store, r, o); err != nil {
			return err
		}
		if s.taken == nil {
			s.taken = make(map[uint64]bool)
		}
		s.taken[o.Task.Identity()] = true
		if o.Err != nil { // the task is stored again
			size += len(o.Task.Body)
		}
		s.Outcomes = s.Outcomes[1:]
	}
	return nil
}

// StoreOutcomes takes the Outcomes of a paused service, before TakeOutcomes. A result waits in the queue, where it outlasts a
// change of leader.
func (s *Step) StoreOutcomes(store calls.Store, r calls.Runner) error {
	for size := 0; len(s.Outcomes) > 0 && size < calls.MaxBody; s.Outcomes = s.Outcomes[1:] {
		o := &s.Outcomes[0]
		size += len(o.Then) + len(o.Task.Body)
		if err := storeOutcome(store, r, o); err != nil {
			return err
		}
	}
	return nil
}

// Pick finds the tasks to start, and moves the cursor of their lane on.
func (s *Step) Pick(store calls.Store, cursors calls.Cursors) error {
	now := hidden.Time(store.Tx.Now())
	room := s.Room - len(s.Outcomes) // a task keeps its place until its outcome is taken
	gone := func(c *calls.Call) bool { return s.taken[c.Identity()] }
	return cursors.Advance(store.Scan, hidden.Tasks, gone, func(c calls.Call) bool {
		if s.Running[c.Identity()] {
			return true
		}
		if Due(c.Time, now) > now || len(s.Start) >= room {
			s.Next = c.Time
			return false
		}
		s.Start = append(s.Start, c)
		return true
	})
}
