package exchange

import (
	"container/list"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/internal/services/work"
)

const (
	// TrustTime is how long a stand-in may answer for its try after its replica was last seen to lead. A successor adopts
	// the try later than that, and then waits the try's timeout. By then the last lease from this node has ended.
	TrustTime = 5 * time.Second
	// timeoutMargin lets a worker that enforces a Timeout itself be the first to notice it.
	timeoutMargin = time.Second
	// longestTransit is how long a try may take to reach its worker, who has given the poll up by then.
	longestTransit = work.Lease
)

// Why a stand-in stops its try, besides context.Canceled and a *taskcall.SilenceError.
var (
	ErrTimeout   = errors.New("the try has reached its Timeout")
	ErrTaskLimit = errors.New("the try has reached the node's task limit")
)

// Offer describes the try of a stand-in.
type Offer struct {
	Kind
	Identity uint64 // of the task, as in tries.Try.Task
	Record   []byte // the key of its record
	Rank     uint8
	Size     int  // of its arguments and keys
	Paced    bool // it must begin at a certain time
	// Lacking says that this node's release lacks the task, and so knows neither its time limits nor what to do with its
	// outcome. The stand-in only keeps the try alive, and the worker keeps the outcome for a leader that has the task.
	Lacking bool

	Timeout, Heartbeat, TaskLimit time.Duration // none unless positive

	// Vouch returns for how long the worker may go on from now, as far as the lead and the permit go; not positive if this node
	// cannot tell. Any goroutine may call it.
	Vouch func() time.Duration
}

// StandIn represents a worker's try on the leader of its partition.
//
//	waiting ── a take ──→ claiming ── HandOver ──→ running ── a report, or none ──→ ended ── Close
//	                         Adopt or HandOn ─────────↑
//
// One goroutine takes it through these states, and may Close it in any. It has no timers: Check and the reports look at the time.
type StandIn struct {
	Offer
	x       *Exchange
	token   atomic.Uint64 // 0 while it waits
	started atomic.Pointer[time.Time]
	changed chan struct{}
	closed  chan struct{}
	pulse   tries.Pulse

	// Exchange.mu guards these.
	state       state
	place       *list.Element // in its line
	joined      time.Time     // that line
	take        *openTake     // nil if it is adopted, or a sequel
	follows     uint64        // of a sequel: the token of the try before it
	offer       *want         // what the worker would take as a sequel; nil if nothing
	handle      string
	worker      string        // empty until an adopted one has had a report
	began       time.Time     // zero until then, too
	timeout     time.Duration // for how long the worker may be silent
	transit     time.Duration // how long after began the function may have started
	hasReported bool
	heard       time.Time // of the worker
	beaten      time.Time // when the last report with a beat came
	checked     time.Time
	lentUntil   time.Time // no lease that it has given lasts longer
	stopped     error     // why the worker is told to cancel; nil if it is not
	stoppedAt   time.Time
	ending      Ending
	stored      bool // the outcome is committed; set before closed is closed
}

type state uint8

const (
	waiting state = iota
	claiming
	running
	ended
)

// Ending is how the try of a stand-in has ended.
type Ending struct {
	How     How
	Worker  string
	Stopped error // why the worker was told to cancel before; nil if it was not
	Unaware bool  // with Stuck: it has been silent since it was to be told

	// If the function has returned:
	Result  taskcall.Value
	Failure *work.Failure // nil after a success
}

// How is a kind of Ending.
type How uint8

// The kinds.
const (
	Returned    How = iota + 1
	Lost            // the worker has been silent for the try's timeout
	Undelivered     // the try has certainly not reached a worker
	Stuck           // the function has not returned though it was cancelled; the stand-in goes on
	Left            // the node has stopped waiting; the try goes on
)

// NewStandIn returns a stand-in that has yet to call AwaitPoll or Adopt. Close must follow.
func (x *Exchange) NewStandIn(o Offer) *StandIn {
	return &StandIn{Offer: o, x: x, changed: make(chan struct{}, 1), closed: make(chan struct{}), checked: time.Now()}
}

// Token returns the token of the try's claim; 0 before it has a poll.
func (s *StandIn) Token() uint64 { return s.token.Load() }

// Started returns when the try was handed over or adopted; false before that.
func (s *StandIn) Started() (at time.Time, ok bool) {
	if at := s.started.Load(); at != nil {
		return *at, true
	}
	return at, false
}

// AwaitPoll waits in line. It returns false if ctx ends or the stand-in is withdrawn first. Otherwise the caller must claim
// the task with Token, and then call HandOver or Close.
func (s *StandIn) AwaitPoll(ctx context.Context) bool {
	x := s.x
	x.mu.Lock()
	if s.state == waiting {
		x.join(s)
	}
	x.mu.Unlock()
	select {
	case <-s.changed:
	case <-ctx.Done():
		s.Withdraw()
	}
	return s.Token() != 0
}

// Withdraw ends the stand-in, if it still waits for a poll.
func (s *StandIn) Withdraw() {
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	if s.state == waiting {
		s.end(Ending{How: Undelivered})
	}
}

// assign gives s a take. mu is held.
func (s *StandIn) assign(t *openTake, began time.Time) {
	h := handle{Claim: Claim{Service: s.Service, Record: s.Record}, Began: began, Node: s.x.cfg.Self, Worker: t.Worker}
	text, token := h.seal()
	s.handle = text
	s.token.Store(token)
	s.x.running[token] = s
	s.take = t
	s.worker = t.Worker
	s.state = claiming
	t.claiming++
	system.Wake(s.changed)
}

// HandOver sends a claimed try to the worker, with its handle and its lease. It returns false if that is too late.
// timeout is for how long the worker may be silent.
func (s *StandIn) HandOver(try *work.Try, args taskcall.Value, timeout time.Duration) bool {
	vouched := s.Vouch()
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	if s.state != claiming || s.take.closed || vouched <= 0 {
		s.end(Ending{How: Undelivered})
		return false
	}
	lease := s.lend(vouched, timeout)
	try.Handle = s.handle
	try.LeaseMS = (lease + time.Since(s.take.arrived)).Milliseconds()
	if s.Paced {
		try.StartMS = (time.Since(s.take.arrived) + work.StartMargin).Milliseconds()
	}
	s.take.tries = append(s.take.tries, handed{Try: *try, Value: args})
	s.take.settle()
	return true
}

// lend begins a new try, and returns its first lease. mu is held.
func (s *StandIn) lend(vouched, timeout time.Duration) time.Duration {
	s.begin(timeout)
	s.began = s.heard
	lease := min(vouched, s.longestLease())
	s.lentUntil = s.heard.Add(lease)
	return lease
}

// Adopt makes s the stand-in of a try that an earlier one has handed over.
func (s *StandIn) Adopt(token uint64, timeout time.Duration) {
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	s.token.Store(token)
	s.x.running[token] = s // replaces any stand-in from an earlier term of this node
	s.begin(timeout)
}

// begin needs mu.
func (s *StandIn) begin(timeout time.Duration) {
	now := time.Now()
	s.timeout = timeout
	s.transit = longestTransit
	s.state = running
	s.heard = now
	s.beaten = now
	s.started.Store(&now)
	s.pulse.Begin()
}

// longestLease also ends soon after the try's time limits. The next try may begin then, though a worker that is cut off has not
// heard that it must stop. mu is held.
func (s *StandIn) longestLease() time.Duration {
	lease := s.timeout - work.LeaseMargin
	for _, limit := range [...]time.Duration{s.Timeout, s.TaskLimit} {
		if limit > 0 && !s.Lacking {
			left := max(limit-time.Since(s.began), 0)
			lease = min(lease-work.Lease, left) + work.Lease
		}
	}
	return lease
}

// end does nothing if s has ended. mu is held.
func (s *StandIn) end(e Ending) {
	switch {
	case s.state == ended:
		return
	case s.state == claiming:
		s.take.settle()
	case s.place != nil:
		s.x.unlist(s)
	}
	s.state = ended
	s.ending = e
	system.Wake(s.changed)
}

// Stop has the worker cancel the function, unless it has been told so before.
func (s *StandIn) Stop(why error) {
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	s.stop(why)
}

// stop needs mu.
func (s *StandIn) stop(why error) {
	if s.stopped == nil && s.state == running {
		s.stopped = why
		s.stoppedAt = time.Now()
	}
}

// Check must be called several times a second, each time that the replica has been seen to lead.
func (s *StandIn) Check() {
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	if time.Since(s.checked) > TrustTime { // another leader may have had the reports meanwhile
		s.heard = time.Now()
		s.beaten = s.heard
	}
	s.checked = time.Now()
	if s.state != running {
		return
	}
	s.checkAge()
	if time.Since(s.heard) >= s.timeout {
		s.end(Ending{How: Lost})
	}
	if s.stopped != nil {
		system.Wake(s.changed)
	}
}

// Checked reports whether Check has been called within TrustTime.
func (s *StandIn) Checked() bool {
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	return time.Since(s.checked) <= TrustTime
}

// noteArrival takes the first report on a try that this stand-in has handed over. If that comes late, the try may have been held
// up on its way, and the time limits must not count that. A stand-in that has adopted its try never learns the transit. mu is held.
func (s *StandIn) noteArrival(now time.Time) {
	due := work.ReportEvery
	if s.Heartbeat > 0 {
		due = min(due, s.Heartbeat/3)
	}
	s.transit = min(max(now.Sub(s.began)-due, 0), longestTransit)
	s.beaten = s.beaten.Add(s.transit)
	if s.follows != 0 {
		delete(s.x.sequels, s.follows)
	}
}

// checkAge stops a try that has run for too long. mu is held.
func (s *StandIn) checkAge() {
	switch age := time.Since(s.began) - s.transit; {
	case s.began.IsZero(), s.Lacking:
	case s.Timeout > 0 && age-timeoutMargin >= s.Timeout:
		s.stop(ErrTimeout)
	case s.TaskLimit > 0 && age >= s.TaskLimit:
		s.stop(ErrTaskLimit)
	}
}

// Await waits for the try's end. It returns Stuck if the function still runs patience after it was told to stop, and Left if
// leave is closed or ctx ends.
func (s *StandIn) Await(ctx context.Context, leave <-chan struct{}, patience time.Duration) Ending {
	for {
		s.x.mu.Lock()
		e := s.ending
		e.Worker = s.worker
		e.Stopped = s.stopped
		if s.state != ended && s.stopped != nil && time.Since(s.stoppedAt) >= patience {
			e.How = Stuck
			e.Unaware = s.heard.Sub(s.stoppedAt) < work.ReportEvery
		}
		s.x.mu.Unlock()
		if e.How != 0 {
			return e
		}
		select {
		case <-s.changed:
		case <-leave:
			return Ending{How: Left}
		case <-ctx.Done():
			return Ending{How: Left}
		}
	}
}

// Close removes the stand-in. stored tells a worker that waits whether the outcome that it has reported is committed. Close
// returns until when a worker may still rely on an answer from here.
func (s *StandIn) Close(stored bool) (lentUntil time.Time) {
	x := s.x
	x.mu.Lock()
	defer x.mu.Unlock()
	s.end(Ending{How: Left})
	if x.running[s.Token()] == s {
		delete(x.running, s.Token())
	}
	s.stored = stored
	close(s.closed)
	return s.lentUntil
}
