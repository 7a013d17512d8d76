package querypool

import (
	"slices"
	"time"
)

// The waiting queries of all flows together are bounded by the node's limits on requests in flight.
const (
	maxRunning     = 4096
	maxFlowRunning = 128
	maxFlowWaiting = 8192
)

// waiter is a query that has not begun.
type waiter struct {
	Query
	arrived, deadline time.Time
	behindFlow        bool // it has arrived when its flow was at its limit
}

// flow is queries that are alike. It exists while it has any.
type flow struct {
	id        uint64
	waiting   []waiter
	first     [1]waiter // backs waiting
	running   int
	inLine    bool
	average   time.Duration // of its runs; 0 before the first has ended
	lastBegun time.Time
}

func (f *flow) timed(took time.Duration) {
	if f.average == 0 {
		f.average = took
	}
	f.average += (took - f.average) / 8
}

// runTime is how long a query is expected to run. Runs that have not ended count too, since they may hang.
func (f *flow) runTime(now time.Time) time.Duration {
	if f.running < maxFlowRunning {
		return f.average
	}
	return max(f.average, now.Sub(f.lastBegun))
}

// inTime reports whether it is worth beginning w now. It must have a quarter of its time left: in a long queue, each query
// would otherwise begin just before its deadline, and none would be answered.
func (f *flow) inTime(w *waiter, now time.Time) bool {
	if w.deadline.IsZero() {
		return true
	}
	need := w.deadline.Sub(w.arrived) / 4
	if w.behindFlow {
		need = max(need, f.runTime(now)*9/8)
	}
	return w.deadline.Sub(now) >= need
}

// flows decides which query runs next, and which are refused. It is not safe for concurrent use.
type flows struct {
	byID    map[uint64]*flow
	line    []*flow // those that may begin a query, which they do in turn
	running int
}

// add has w wait in a flow; false if its turn would come too late.
func (s *flows) add(id uint64, w waiter) bool {
	f := s.byID[id]
	if f == nil {
		f = &flow{id: id}
		f.waiting = f.first[:0]
		s.byID[id] = f
	}
	if beyond := f.running + len(f.waiting) + 1 - maxFlowRunning; beyond > 0 {
		w.behindFlow = true
		run := f.runTime(w.arrived)
		wait := run / maxFlowRunning * time.Duration(beyond)
		tooLate := !w.deadline.IsZero() && w.arrived.Add((wait+run)*4/3).After(w.deadline)
		if tooLate || len(f.waiting) == maxFlowWaiting {
			return false
		}
	}
	f.waiting = append(f.waiting, w)
	s.update(f)
	return true
}

// update puts f in line if it may begin a query, and forgets it if it has none.
func (s *flows) update(f *flow) {
	switch {
	case len(f.waiting)+f.running == 0:
		delete(s.byID, f.id)
	case !f.inLine && len(f.waiting) > 0 && f.running < maxFlowRunning:
		f.inLine = true
		s.line = append(s.line, f)
	}
}

// due reports whether a query may begin.
func (s *flows) due() bool { return len(s.line) > 0 && s.running < maxRunning }

// take removes the query that is due. It counts as running until finish.
func (s *flows) take(now time.Time) (f *flow, w waiter, inTime bool) {
	f = pop(&s.line)
	w = pop(&f.waiting)
	inTime = f.inTime(&w, now)
	f.inLine = false
	f.lastBegun = now
	f.running++
	s.running++
	s.update(f)
	return f, w, inTime
}

func (s *flows) finish(f *flow) {
	f.running--
	s.running--
	s.update(f)
}

// drop removes and returns the waiting queries that match.
func (s *flows) drop(match func(*flow, *waiter) bool) (dropped []Query) {
	for _, f := range s.byID {
		kept := f.waiting[:0]
		for i := range f.waiting {
			if w := &f.waiting[i]; match(f, w) {
				dropped = append(dropped, w.Query)
			} else {
				kept = append(kept, *w)
			}
		}
		clear(f.waiting[len(kept):])
		f.waiting = kept
		f.inLine = f.inLine && len(kept) > 0
		s.update(f)
	}
	s.line = slices.DeleteFunc(s.line, func(f *flow) bool { return !f.inLine })
	return dropped
}

// pop removes the first element of a queue. One that becomes empty keeps its memory.
func pop[T any](queue *[]T) T {
	q := *queue
	first := q[0]
	clear(q[:1])
	if len(q) == 1 {
		*queue = q[:0]
	} else {
		*queue = q[1:]
	}
	return first
}
