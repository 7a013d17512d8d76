package transport

import (
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// A connection that just closes leaves its caller in doubt about every request in transit. So
// a node that stops ends each with a go-away: a reply with FlagLast and ShuttingDown, which says
// that no request without a reply has run or will. Its ID is no request's, so callers that do
// not know it ignore it.

var errGoAway = errors.New("the node shuts down")

// goAway is the state of a connection on its way to the go-away.
type goAway struct {
	unanswered atomic.Int64 // requests whose reply is not queued yet; raised before refusing is read
	refusing   atomic.Bool  // no further request runs
	sent       atomic.Bool
}

// GoAway refuses further requests of clients and peers, lets those under way finish, and returns
// when all callers have hung up, or after limit. Close must follow.
func (s *Server) GoAway(limit time.Duration) {
	for end := time.Now().Add(limit); s.sendGoAways() > 0 && time.Now().Before(end); {
		time.Sleep(2 * time.Millisecond)
	}
}

// sendGoAways tells the callers that have all their replies, and returns how many are connected.
func (s *Server) sendGoAways() (connected int) {
	for _, t := range s.conns.list() {
		c := t.caller.Load()
		if c == nil {
			continue
		}
		connected++
		if c.goAway.refusing.Store(true); c.goAway.unanswered.Load() == 0 && !c.goAway.sent.Swap(true) {
			h := wire.Header{Kind: wire.KindReply, Flags: wire.FlagLast, Code: wire.ShuttingDown, ID: math.MaxUint64, Cluster: s.check}
			_ = c.out.Force(&h, nil) // fails only if the caller has gone
		}
	}
	return connected
}
