package exchange

import (
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
)

// A worker may offer the slot of a try with that try's last report. If the outcome starts another task, as the next step of a
// run, the leader then claims that task in the same commit, and the answer to the report brings its try: the sequel. That saves a
// commit, a notice, a poll and a take.
//
//	hearLast: the offer ──→ Reserve, in the commit ──→ HandOn, after it ──→ ruleOnLast, for each repeat of the report
//
// The sequel is kept under the token of the try before it, until its own first report proves that it has arrived. A last
// report without the offer says that the worker will use no answer to an earlier one. It withdraws the offer, or ends the sequel,
// whose task then starts again at no cost. Nothing else proves that the sequel has not run: a repeat with the offer may have been
// held up on its way, however late it comes.

const (
	// maxSequel is the largest Offer.Size of a sequel, so that those of work.MaxReports fit into a frame.
	maxSequel = takeBytes / work.MaxReports
	// overtakeTime is how long a stand-in may have waited for a poll, and still be overtaken by a sequel of its kind. While a
	// worker has free slots, none waits that long.
	overtakeTime = 100 * time.Millisecond
)

// Reservation is the handle of a sequel that has yet to be claimed.
type Reservation struct {
	Token  uint64
	handle string
	after  *StandIn
}

// sequel is a try that its worker may not have received yet.
type sequel struct {
	*StandIn
	handed handed
}

// hearLast takes the report of a function that has returned. wanted is what the worker asks for, if the report has Next.
func (s *StandIn) hearLast(r *report, wanted *want) {
	s.x.mu.Lock()
	switch {
	case !r.Next:
		s.offer = nil
	case s.state == running: // a repeat must not bring back an offer that was withdrawn
		s.offer = wanted
	}
	s.x.mu.Unlock()
	s.hear(r, 0)
}

// OffersSlot reports whether the worker would take a sequel.
func (s *StandIn) OffersSlot() bool {
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	return s.offer != nil && s.ending.How == Returned
}

// Reserve returns the handle for a sequel of s, if its worker would get that try from a poll. The caller claims the task with
// its token, in the commit that stores the outcome of s. HandOn or Void must follow.
func (s *StandIn) Reserve(kind Kind, record []byte, size int) (_ Reservation, ok bool) {
	x := s.x
	x.mu.Lock()
	l := x.lines[kind]
	overtakes := l != nil && time.Since(l.Front().Value.(*StandIn).joined) >= overtakeTime
	wanted := s.offer != nil && s.offer.has(kind)
	worker := s.worker
	x.mu.Unlock()
	if !wanted || overtakes || size > maxSequel {
		return Reservation{}, false
	}
	h := handle{Claim: Claim{Service: kind.Service, Record: record}, Began: x.cfg.Now(), Node: x.cfg.Self, Worker: worker}
	text, token := h.seal()
	return Reservation{Token: token, handle: text, after: s}, true
}

// HandOn is HandOver for a sequel whose claim is committed. It must precede the Close of the stand-in before it.
func (s *StandIn) HandOn(r Reservation, try *work.Try, args taskcall.Value, timeout time.Duration) bool {
	vouched := s.Vouch()
	x := s.x
	x.mu.Lock()
	defer x.mu.Unlock()
	s.token.Store(r.Token)
	if r.after.offer == nil || vouched <= 0 {
		s.end(Ending{How: Undelivered})
		return false
	}
	x.running[r.Token] = s
	s.worker = r.after.worker
	s.follows = r.after.Token()
	s.lend(vouched, timeout)
	try.Handle = r.handle
	x.sequels[s.follows] = sequel{s, handed{Try: *try, Value: args}}
	return true
}

// Void ends the stand-in of a sequel that no worker gets, though its claim may be committed.
func (s *StandIn) Void(r Reservation) {
	s.token.Store(r.Token)
	s.Withdraw()
}

// ruleOnLast answers the last report of a try, with the zero value unless its outcome is stored. s is the try's stand-in; nil
// if this node has none.
func (x *Exchange) ruleOnLast(r *report, s *StandIn) (answer ruled) {
	stored := s != nil && isClosed(s.closed) && s.stored // if so, any sequel is listed by now
	x.mu.Lock()
	defer x.mu.Unlock()
	next, found := x.sequels[r.Handle.Token]
	if stored || found {
		answer.Verdict = work.Done
	}
	if !found || next.state == ended && next.ending.How != Left { // after Left, the next leader adopts it
		return answer
	}
	if !r.Next {
		next.end(Ending{How: Undelivered})
		delete(x.sequels, r.Handle.Token)
		return answer
	}
	next.handed.Try.LeaseMS = max(time.Until(next.lentUntil), 0).Milliseconds()
	answer.Next = &next.handed
	return answer
}
