package deferred

import (
	"math"
	"slices"
	"sync"
	"time"
)

// A step may wait for minutes behind a slow command. The permits that its partition holds meanwhile would stop their groups
// in the whole cluster, so it gives them up.

// stallTime is how long a step may take before that. Twice the time of the previous step is added, so that a partition
// which is always slow still starts tasks.
const stallTime = time.Second

// watchForStall calls wait, which waits for the vnode. Meanwhile a timer owns ts and the tickets of s. ts may be nil.
func (ts *startedTasks) watchForStall(s *taskStep, wait func() error) error {
	if ts == nil || len(ts.limited) == 0 {
		return wait()
	}
	s.decideTickets = new(sync.Once)
	done := make(chan struct{})
	timer := time.AfterFunc(stallTime+2*ts.lastStep, func() {
		defer close(done)
		ts.forfeitKeptPermits()
		s.decideTickets.Do(s.forfeitTickets)
	})
	err := wait()
	stopped := timer.Stop()
	if !stopped {
		<-done
	}
	return err
}

// forfeitKeptPermits frees those that have come for the next step, and asks for no more.
func (ts *startedTasks) forfeitKeptPermits() {
	for _, l := range ts.limited {
		for _, permit := range l.waiter.Take(math.MaxInt) {
			permit.Forfeit()
		}
	}
	ts.askForPermits(false)
}

// forfeitTickets leaves the step without tasks from the queues.
func (s *taskStep) forfeitTickets() {
	for _, t := range slices.Backward(s.tickets) {
		if t.taken() {
			t.class.queue.PutBack(t.entry)
		}
		if t.permit != nil {
			t.permit.Forfeit()
		}
	}
	s.tickets = nil
	s.Queued = nil
}

// keepTickets is called before the step reads Queued. It is then too late for forfeitTickets.
func (s *taskStep) keepTickets() {
	if s.decideTickets != nil {
		s.decideTickets.Do(func() {})
	}
}
