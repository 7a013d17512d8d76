package querypool

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/waiting"
)

const (
	// places is how many queries may run. Each has two goroutines, so all together take some 64 MiB.
	places = 4096
	// queueSize is how many may wait. One flood then leaves others half of the requests that a node may have under way.
	queueSize = 16384

	// A query holds its turn for memory for roomyTurn, or for tightTurn while the heap has little room. By then it has
	// usually allocated what it needs, which shows in the heap. If it kept the turn while it waits for another system,
	// a few slow queries would stop all others on a node that has memory to spare.
	roomyTurn = sweepEvery / 2 // so that the next sweep ends it
	tightTurn = 2 * time.Second

	// retriedPerEnd is how many blocked flows are asked again when a query ends. The sweep asks all, which after each
	// query would cost too much in a flood of many keys.
	retriedPerEnd = 4

	// methodsKept bounds the run times that are remembered, since callers can make up names.
	methodsKept = 1024

	// sweepsOfAWait is how many sweeps tell a query that waits from one that is on its way to a goroutine.
	sweepsOfAWait = 2
)

// waiter is a query that has not begun.
type waiter struct {
	query  Query
	ticket *waiting.Ticket
	joined uint64 // schedule.sweeps at its arrival
}

// flowID is the same for the queries of one caller, method and key.
type flowID struct{ caller, method, key waiting.ID }

func flowOf(t *waiting.Ticket) flowID { return flowID{t.Caller, t.Method, t.Key} }

// flow is such queries that wait, in their order. They count against the same accounts, so the first speaks for all.
type flow struct {
	id      flowID
	waiters []waiter
	first   [1]waiter     // backs waiters
	runTime time.Duration // the recent mean; 0 until one of its queries has ended
}

// run is a query that has begun.
type run struct {
	waiter
	began       time.Time
	index       int // in schedule.runs
	hasTurn     bool
	interrupted bool // it has given up its place
}

// schedule decides which query runs next, and which are refused. It is pure, and not safe for concurrent use.
type schedule struct {
	queue, places, turns waiting.Shares

	flows   map[flowID]*flow
	ready   []*flow // they begin a query each, in turn
	blocked []*flow // they have been denied a place or a turn
	runs    []*run
	spare   *flow  // an empty one. While nothing waits, each query is a flow of its own
	sweeps  uint64 // counts them

	runTimes map[waiting.ID]*runTime // by method
}

// runTime is how long the recent queries of a method have taken.
type runTime struct {
	mean    time.Duration
	longest time.Duration // it shrinks by a sixteenth with each query that is shorter
}

func newSchedule(turns int) schedule {
	return schedule{
		queue: waiting.Shares{Size: queueSize}, places: waiting.Shares{Size: places}, turns: waiting.Shares{Size: turns},
		flows: make(map[flowID]*flow), runTimes: make(map[waiting.ID]*runTime),
	}
}

// add has w wait; false if there is no room for it.
func (s *schedule) add(w waiter) bool {
	if !s.queue.Admits(w.ticket) {
		return false
	}
	s.queue.Take(w.ticket)
	w.joined = s.sweeps
	id := flowOf(w.ticket)
	f := s.flows[id]
	if f == nil {
		f = s.newFlow(id)
		s.flows[id] = f
		s.ready = append(s.ready, f)
	}
	f.waiters = append(f.waiters, w)
	return true
}

func (s *schedule) newFlow(id flowID) *flow {
	f := s.spare
	s.spare = nil
	if f == nil {
		f = new(flow)
	}
	*f = flow{id: id}
	f.waiters = f.first[:0]
	return f
}

// due reports whether a query may begin.
func (s *schedule) due() bool {
	for len(s.ready) > 0 {
		if t := s.ready[0].waiters[0].ticket; s.places.Admits(t) && s.turns.Admits(t) {
			return true
		}
		s.blocked = append(s.blocked, pop(&s.ready))
	}
	return false
}

// take removes the query that is due.
func (s *schedule) take() waiter {
	f := pop(&s.ready)
	w := pop(&f.waiters)
	s.queue.Give(w.ticket)
	if len(f.waiters) == 0 {
		delete(s.flows, f.id)
		*f = flow{}
		s.spare = f
	} else {
		s.ready = append(s.ready, f)
	}
	return w
}

// inTime reports whether it is worth beginning a query now. It needs a little more than the recent ones of its flow,
// or else of its method. In a long queue, each would otherwise begin too late, and none be answered. If they have taken
// longer than it ever had, its caller expects it to be quicker than those, and it gets its chance.
//
// So does a query that has not had to wait here, whatever it has waited for before. It takes room from nobody, and may be
// much quicker than the mean.
func (s *schedule) inTime(w *waiter, now time.Time) bool {
	t := w.ticket
	if t.Deadline.IsZero() || s.sweeps-w.joined < sweepsOfAWait {
		return t.InTime(now, 0)
	}
	var mean time.Duration
	if recent := s.runTimes[t.Method]; recent != nil {
		mean = recent.mean
	}
	if f := s.flows[flowOf(t)]; f != nil && f.runTime > 0 {
		mean = f.runTime
	}
	spare := t.BeginBy(mean).Sub(t.Deadline.Add(-t.Allowed))
	if spare < 0 {
		return t.InTime(now, 0)
	}
	return t.InTime(now, mean+min(mean/8, spare/2))
}

// canRunAgain reports whether all running queries would still end in time if they began anew after a pause. How long one
// takes is known only from the recent ones of its method. So one that has already run for longer than those cannot.
func (s *schedule) canRunAgain(now time.Time, pause time.Duration) bool {
	for _, r := range s.runs {
		if r.interrupted || r.query.Followed() {
			continue
		}
		recent := s.runTimes[r.ticket.Method]
		if recent == nil || now.Sub(r.began) > recent.longest || !r.ticket.InTime(now.Add(pause), recent.longest) {
			return false
		}
	}
	return true
}

// begin counts r as running. end must follow.
func (s *schedule) begin(r *run) {
	s.places.Take(r.ticket)
	s.turns.Take(r.ticket)
	r.hasTurn = true
	r.index = len(s.runs)
	s.runs = append(s.runs, r)
}

// end follows begin. handled is as Query.Run has reported.
func (s *schedule) end(r *run, now time.Time, handled bool) {
	last := len(s.runs) - 1
	s.runs[r.index] = s.runs[last]
	s.runs[r.index].index = r.index
	s.runs[last] = nil
	s.runs = s.runs[:last]
	s.endTurn(r)
	if r.interrupted {
		s.places.Settle(r.ticket)
	} else {
		s.places.Give(r.ticket)
	}
	if handled && !r.interrupted {
		s.noteRunTime(r.ticket, now.Sub(r.began))
	}
	s.retry(retriedPerEnd)
}

func (s *schedule) endTurn(r *run) {
	if r.hasTurn {
		r.hasTurn = false
		s.turns.Give(r.ticket)
	}
}

func (s *schedule) noteRunTime(t *waiting.Ticket, took time.Duration) {
	if f := s.flows[flowOf(t)]; f != nil {
		f.runTime = withSample(f.runTime, took)
	}
	recent := s.runTimes[t.Method]
	if recent == nil {
		if len(s.runTimes) >= methodsKept {
			clear(s.runTimes)
		}
		recent = new(runTime)
		s.runTimes[t.Method] = recent
	}
	recent.mean = withSample(recent.mean, took)
	recent.longest = max(took, recent.longest-recent.longest/16)
}

// withSample returns a moving mean after one more sample. A mean of 0 has had none.
func withSample(mean, sample time.Duration) time.Duration {
	if mean == 0 {
		return sample
	}
	return mean + (sample-mean)/8
}

// retry has up to n blocked flows ask again, those first that have been blocked for longest.
func (s *schedule) retry(n int) {
	for range min(n, len(s.blocked)) {
		s.ready = append(s.ready, pop(&s.blocked))
	}
}

// lapseTurns ends the turns that have lasted long enough. tight reports whether the heap has little room.
func (s *schedule) lapseTurns(now time.Time, tight func() bool) {
	var lasts time.Duration // 0 until the heap has been asked, which is not free
	for _, r := range s.runs {
		age := now.Sub(r.began)
		if !r.hasTurn || age < roomyTurn {
			continue
		}
		if lasts == 0 {
			lasts = roomyTurn
			if tight() {
				lasts = tightTurn
			}
		}
		if age >= lasts {
			s.endTurn(r)
		}
	}
}

// interrupt takes their places from the running queries that match, and returns those. They keep their turns, since their
// memory is still in use.
func (s *schedule) interrupt(match func(*waiter) bool) (interrupted []Query) {
	for _, r := range s.runs {
		if !r.interrupted && match(&r.waiter) {
			r.interrupted = true
			s.places.WriteOff(r.ticket)
			interrupted = append(interrupted, r.query)
		}
	}
	return interrupted
}

// drop removes and returns the waiting queries that match.
func (s *schedule) drop(match func(*waiter) bool) (dropped []Query) {
	for id, f := range s.flows {
		kept := f.waiters[:0]
		for i := range f.waiters {
			if w := &f.waiters[i]; match(w) {
				s.queue.Give(w.ticket)
				dropped = append(dropped, w.query)
			} else {
				kept = append(kept, *w)
			}
		}
		clear(f.waiters[len(kept):])
		f.waiters = kept
		if len(kept) == 0 {
			delete(s.flows, id)
		}
	}
	empty := func(f *flow) bool { return len(f.waiters) == 0 }
	s.ready = slices.DeleteFunc(s.ready, empty)
	s.blocked = slices.DeleteFunc(s.blocked, empty)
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
