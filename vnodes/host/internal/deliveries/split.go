package deliveries

import (
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// A sender needs three round trips to begin its next batch, which across regions is a hundred turns. So a delivery
// whose turn is over is split: what has run becomes a log entry, and a copy of the request gets in line at once. That
// copy, the remainder, skips the messages that have run, as any repeated batch does. The sender gets one reply.

// splitTime is how long after its first turn a delivery may still be split.
const splitTime = time.Second

// split joins the replies to a turn of a delivery and to its remainder, which may be split again.
type split struct {
	sender          wire.Replier
	firstTurn       time.Time
	turn, remainder splitReply
	replies         atomic.Int32
}

// splitReply is the Replier of one part of a split.
type splitReply struct {
	of    *split
	code  wire.Code
	epoch uint64
	body  []byte
}

// FirstTurnOf returns when the delivery r had its first turn, which is now unless it is a remainder.
func FirstTurnOf(r *wire.Request, now time.Time) time.Time {
	if part, ok := r.Replier.(*splitReply); ok {
		return part.of.firstTurn
	}
	return now
}

// MaySplit reports whether the delivery r may go on in another turn. Without a log, a request has only one effect. And
// a router's retry must leave its ID in the log, so that its original runs no further.
func MaySplit(r *wire.Request, firstTurn time.Time) bool {
	return r.Exact && r.Call.Age == 0 && time.Since(firstTurn) < splitTime
}

// SplitOff returns the remainder of the delivery r.
func SplitOff(r *wire.Request, firstTurn time.Time) *wire.Request {
	s := &split{sender: r.Replier, firstTurn: firstTurn}
	s.turn.of = s
	s.remainder.of = s
	remainder := *r
	remainder.Replier = &s.remainder
	r.Replier = &s.turn
	return &remainder
}

// Reply implements wire.Replier.
func (p *splitReply) Reply(code wire.Code, epoch uint64, body []byte) {
	p.code = code
	p.epoch = epoch
	p.body = body
	s := p.of
	if s.replies.Add(1) < 2 {
		return
	}
	whole := s.whole()
	s.sender.Reply(whole.code, whole.epoch, whole.body)
}

// whole returns the reply that is true of both parts. The remainder's receipt covers the turn before it, but its refusal
// would tell the sender that nothing has run.
func (s *split) whole() *splitReply {
	switch s.remainder.code {
	case wire.OK, wire.Maybe, wire.QuorumNotMet:
		return &s.remainder
	default:
		return &s.turn
	}
}
