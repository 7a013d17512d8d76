// Package slowcall has the rules by which the Go client and the routers avoid running an author's slow handler twice.
package slowcall

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Host is what a router needs of the vnodes of its node, if some of their handlers may be slow.
type Host interface {
	// HandlersMayHang reports whether the service has not promised to be quick, and so needs ResolveContained.
	HandlersMayHang(service uint32) bool
	// ResolveContained is Resolve for the query call. It fails if that hangs, but only after a long time.
	ResolveContained(service uint32, p ring.Partition, call *wire.Call, replies [][]byte) ([]byte, error)
}

// QueryAdvice ends the error of a query that has timed out.
const QueryAdvice = "if the query's handler is slow, allow more time, or move its work into a task"

// TimedOut reports whether the answer "deadline" ends a call that began at some time. The call passes up to three
// nodes, and each keeps up to a tenth of its time for the reply. So that answer comes before the caller's own deadline,
// and another try would begin the handler again with even less time.
func TimedOut(began, deadline time.Time) bool { return time.Until(deadline) < deadline.Sub(began)/3 }

// Urgent reports whether a timeout is too short to find that a node is silent, and then to ask another. A blind command
// with such a timeout gives the first node only a part of it, as one of kv does. It cannot be hedged like a query: the
// first node might run it later, and overwrite newer writes.
func Urgent(timeout time.Duration, trips *roundtrip.Table) bool {
	return timeout <= trips.Wait(time.Second, roundtrip.Silence+roundtrip.Call)
}

// PingTime is how long a node may take over a ping before a query of that age is hedged. It grows with the age, so
// that a short stall does not repeat seconds of work.
func PingTime(least, age time.Duration) time.Duration { return max(least, age/2) }
