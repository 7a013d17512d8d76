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

	// A query counts as starting for about the time between two checks of the heap, or for tightStart while the
	// heap has little room. By then it has usually allocated what it needs, which shows in the heap. If it still counted
	// while it waits for another system, a few slow queries would stop all others on a node that has memory to spare.
	tightStart = 2 * time.Second

	// See checkEvery. With these, a node of 512 MiB begins 1,000 queries of one key in 0.6 s, and 3,000 in about 1 s.
	lightPerSpeedup = 100
	maxSpeedup      = 10

	// retriedPerEnd is how many blocked flows are asked again when a query ends. The sweep asks all, which after each
	// query would cost too much in a flood of many keys.
	retriedPerEnd = 4

	// methodsKept bounds the run times that are remembered, since callers can make up names.
	methodsKept = 1024

	// sweepsOfAWait is after how many sweeps a query counts as having waited. Before, it may just be on its way to a
	// goroutine.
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

// flow is the waiting queries with one flowID, in their order. They count against the same accounts, so if the first may
// not begin, none may.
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
	index       int  // in schedule.runs
	starting    bool // it counts in schedule.starting
	interrupted bool // it has given up its place
}

// schedule decides which query runs next, and which are refused. It is pure, and not safe for concurrent use.
type schedule struct {
	queue, places, starting waiting.Shares
	startingRuns            int  // how many of runs are starting
	tight                   bool // the heap had little room at the last check

	flows   map[flowID]*flow
	ready   []*flow // they begin a query each, round-robin
	blocked []*flow // their next query has met one of the limits
	runs    []*run
	spare   *flow  // an empty flow for reuse: on an idle node, each query makes a new flow
	sweeps  uint64 // how many sweeps there have been

	runTimes map[waiting.ID]time.Duration // the recent mean of each method
}

func newSchedule(starting int) schedule {
	return schedule{
		queue: waiting.Shares{Size: queueSize}, places: waiting.Shares{Size: places}, starting: waiting.Shares{Size: starting},
		flows: make(map[flowID]*flow), runTimes: make(map[waiting.ID]time.Duration),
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
		if t := s.ready[0].waiters[0].ticket; s.places.Admits(t) && s.starting.Admits(t) {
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

// inTime reports whether it is worth beginning a query now. It must have a little more time left than the recent queries of
// its flow have taken, or else those of its method. Without that test, each query of a long queue would begin too late, and
// none be answered.
//
// Two kinds of query are not judged by the mean, since they may be much quicker. One has a timeout below the mean, so its
// caller expects it to be quick. The other has not had to wait in this pool, and so takes room from nobody. It begins up
// to its very deadline, since a refusal would blame an overload that does not exist.
func (s *schedule) inTime(w *waiter, now time.Time) bool {
	t := w.ticket
	if t.Deadline.IsZero() {
		return true
	}
	if s.sweeps-w.joined < sweepsOfAWait {
		return now.Before(t.Deadline)
	}
	mean := s.runTimes[t.Method]
	if f := s.flows[flowOf(t)]; f != nil && f.runTime > 0 {
		mean = f.runTime
	}
	spare := t.BeginBy(mean).Sub(t.Deadline.Add(-t.Allowed))
	if spare < 0 {
		return t.InTime(now, 0)
	}
	return t.InTime(now, mean+min(mean/8, spare/2))
}

// begin counts r as running. end must follow.
func (s *schedule) begin(r *run) {
	s.places.Take(r.ticket)
	s.starting.Take(r.ticket)
	r.starting = true
	s.startingRuns++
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
	s.endStart(r)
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

func (s *schedule) endStart(r *run) {
	if r.starting {
		r.starting = false
		s.startingRuns--
		s.starting.Give(r.ticket)
	}
}

func (s *schedule) noteRunTime(t *waiting.Ticket, took time.Duration) {
	if f := s.flows[flowOf(t)]; f != nil {
		f.runTime = withSample(f.runTime, took)
	}
	mean, known := s.runTimes[t.Method]
	if !known && len(s.runTimes) >= methodsKept {
		clear(s.runTimes)
	}
	s.runTimes[t.Method] = withSample(mean, took)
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

// checkEvery returns how soon endStarts is to be called again.
//
// Each call lets one more batch of queries start, which on a small node is only nine of a key. At one batch for each sweep,
// a burst of slow queries would use up its time waiting, although the node is idle. But the more queries run without
// filling the heap, the likelier it is that the next ones need little too. So the batches then follow each other faster, as in
// the slow start of TCP. They do not grow: if the next queries are heavy after all, the heap shows that after one batch.
func (s *schedule) checkEvery() time.Duration {
	if len(s.flows) == 0 || s.tight {
		return sweepEvery
	}
	light := len(s.runs) - s.startingRuns
	return sweepEvery / time.Duration(min(1+light/lightPerSpeedup, maxSpeedup))
}

// endStarts stops counting the queries as starting that have run for long enough. tight reports whether the heap has
// little room. That takes locks of the runtime, so it is not asked while the limit is far off.
func (s *schedule) endStarts(now time.Time, tight func() bool) {
	if len(s.blocked) == 0 && s.startingRuns < s.starting.Size/4 {
		return
	}
	lasts := s.checkEvery() / 2 // so that it includes the batch which the last check has let start
	if !slices.ContainsFunc(s.runs, func(r *run) bool { return r.starting && now.Sub(r.began) >= lasts }) {
		return
	}
	s.tight = tight()
	if s.tight {
		lasts = tightStart
	}
	for _, r := range s.runs {
		if now.Sub(r.began) >= lasts {
			s.endStart(r)
		}
	}
}

// interrupt takes their places from the running queries that match, and returns those. Those that are starting go on
// counting as such, since their memory is still in use.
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
