package admin

import (
	"context"
	"net/http"
	"os"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/internal/memory"
)

// A request's line and header may have over 200 KiB, and net/http reads them before any handler could refuse. So a
// connection that has read more than a short head stops until there is memory for the longest. It keeps what its head
// has taken until the request ends, or becomes an event stream.
const (
	shortHead  = 8 << 10
	headCopies = 3
	longHead   = headCopies * (request.MaxLine + request.MaxFields)
)

func newHeadMemory() *semaphore.Weighted {
	return semaphore.NewWeighted(min(max(memory.Allowed()/16, 16<<20), 256<<20))
}

// head is the memory of the head of a connection's current request.
type head struct {
	memory *semaphore.Weighted // of all connections; nil for no limit
	read   atomic.Int64        // bytes, since the last request ended
	held   atomic.Int64
	waited atomic.Bool // so a head that ends too early is not the client's fault
}

func (c *limitedConn) Read(b []byte) (int, error) {
	if c.multiplexed.Load() && c.limits != nil {
		c.limits.Node.Pace()
	}
	if c.dispatched.Load() || c.multiplexed.Load() {
		return c.Conn.Read(b)
	}
	if err := c.head.await(); err != nil {
		c.limits.Reached(httpguard.Memory, "peer", c.RemoteAddr())
		return 0, err
	}
	n, err := c.Conn.Read(b)
	c.head.read.Add(int64(n))
	return n, err
}

// await returns when more of the head may be read.
func (h *head) await() error {
	if h.memory == nil || h.read.Load() < shortHead || h.held.Load() > 0 {
		return nil
	}
	if !h.memory.TryAcquire(longHead) {
		h.waited.Store(true)
		ctx, cancel := context.WithTimeout(context.Background(), readHeaderTimeout)
		defer cancel()
		if h.memory.Acquire(ctx, longHead) != nil {
			return os.ErrDeadlineExceeded
		}
	}
	h.held.Store(longHead)
	return nil
}

// admit keeps the memory that the head of r needs, now that it is read. With HTTP/2 none is held yet, and there may be none.
func (h *head) admit(r *http.Request) bool {
	size := int64(httpguard.HeadSize(r))
	need := min(headCopies*size, longHead)
	if h.held.CompareAndSwap(longHead, need) {
		h.memory.Release(longHead - need)
		return true
	}
	if h.memory == nil || r.ProtoMajor == 1 || size < shortHead {
		return true
	}
	if !h.memory.TryAcquire(need) {
		return false
	}
	h.held.Store(need)
	return true
}

// next prepares for the connection's next request.
func (h *head) next() {
	h.read.Store(0)
	h.waited.Store(false)
}

func (h *head) release() {
	if held := h.held.Swap(0); held > 0 {
		h.memory.Release(held)
	}
}
