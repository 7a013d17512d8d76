package deferred

import (
	"math"
	"slices"
	"sync"
	"time"
)

// A step, the internal command that starts a partition's tasks, may be queued for minutes behind a slow command. If the
// partition kept its permits meanwhile, the tasks that share their Limit would stop in the whole cluster. So a stalled
// step gives its permits up.

// stallTime is how long a step may take before it gives up its permits. Twice the time of recent steps is added,
// so that a partition which is always slow still starts tasks, also after one step has found its queue empty.
const stallTime = time.Second

// maxEarlierStep is the most that the steps before the last one count for. Without it, a partition would keep its
// permits through a second stall that comes soon after a long one.
const maxEarlierStep = 2 * time.Second

// noteStep updates slowStep after a step has succeeded.
func (ts *startedTasks) noteStep(took time.Duration) {
	earlier := min(ts.slowStep/2, maxEarlierStep)
	ts.slowStep = max(took, earlier)
}

// watchForStall calls wait, which blocks on the vnode, and gives up the partition's permits if that takes too long.
// Until it returns, a timer's goroutine may change ts and s.tickets. ts may be nil.
func (ts *startedTasks) watchForStall(s *taskStep, wait func() error) error {
	if ts == nil || len(ts.limited) == 0 {
		return wait()
	}
	s.decideTickets = new(sync.Once)
	done := make(chan struct{})
	timer := time.AfterFunc(stallTime+2*ts.slowStep, func() {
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

// forfeitKeptPermits frees the permits that have arrived for the next step, and stops asking for more.
func (ts *startedTasks) forfeitKeptPermits() {
	for _, l := range ts.limited {
		for _, permit := range l.waiter.Take(math.MaxInt) {
			permit.Forfeit()
		}
	}
	ts.askForPermits(false)
}

// forfeitTickets frees the permits that the step was given, and puts their tasks back into the queues, so that the step
// starts none of them.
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

// keepTickets commits the step to its permits: after it, the stall timer can no longer call forfeitTickets. The step
// calls it before it reads Queued.
func (s *taskStep) keepTickets() {
	if s.decideTickets != nil {
		s.decideTickets.Do(func() {})
	}
}
