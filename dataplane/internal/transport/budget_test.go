package transport

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
)

// awaitTaken lets what is in transit arrive, and checks what is taken of b then.
func awaitTaken(t *testing.T, b *memory.Budget, ok func(int64) bool) {
	t.Helper()
	if time.Sleep(10 * time.Millisecond); !ok(b.Taken()) {
		t.Fatalf("%d bytes are taken", b.Taken())
	}
}

// dialUnbuffered connects a client through a pipe. A socket's buffers would take an unknown share of the bytes.
func dialUnbuffered(t *testing.T, n *testNode) net.Conn {
	t.Helper()
	near, far := net.Pipe()
	t.Cleanup(func() { _ = near.Close() })
	n.server.ServeConn(far)
	dial := func(context.Context, string) (net.Conn, error) { return near, nil }
	c, _, err := dialHello(soon(t), dial, n.id.Addr, wire.ConnClient, wire.Hello{Versions: [2]int{1, 1}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func request(id uint64, size int) []byte {
	return wire.AppendFrame(nil, &wire.Header{Kind: wire.KindRequest, ID: id}, bytes.Repeat([]byte{'x'}, size))
}

// exchange sends a request and returns the answer's code and how long it is.
func exchange(t *testing.T, c net.Conn, id uint64, size int) (wire.Code, int) {
	t.Helper()
	if _, err := c.Write(request(id, size)); err != nil {
		t.Fatal(err)
	}
	f, err := wire.ReadFrame(c, wire.MaxBody)
	if err != nil || f.ID != id {
		t.Fatalf("request %d: answer %d, %v", id, f.ID, err)
	}
	return f.Code, len(f.Body)
}

// TestBudgetOfRequests: clients that stall in the middle of long requests take up no more than the budget has. Another one's
// long request is refused at once, short ones are served, and all is given back when they go.
func TestBudgetOfRequests(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		budget := memory.NewBudget(4 << 20)
		n := w.serve(ServerConfig{Requests: echo, Budget: budget})
		var stalled []net.Conn
		for range 10 {
			c := dialUnbuffered(t, n)
			half := request(1, 2<<20)
			if _, err := c.Write(half[:len(half)*3/4]); err != nil {
				t.Fatal(err)
			}
			stalled = append(stalled, c)
		}
		awaitTaken(t, budget, func(n int64) bool { return n > 3<<20 && n <= 4<<20 })
		c, _, err := rawDial(t, n, wire.ConnClient, wire.Hello{Versions: [2]int{1, 1}})
		if err != nil {
			t.Fatal(err)
		}
		if code, _ := exchange(t, c, 1, 3<<20); code != wire.Overload {
			t.Errorf("a long request without room: %v", code)
		}
		if code, size := exchange(t, c, 2, 1000); code != wire.OK || size != 1000 {
			t.Errorf("a short request: %v, %d bytes", code, size)
		}
		for _, s := range stalled {
			_ = s.Close()
		}
		awaitTaken(t, budget, func(n int64) bool { return n == 0 })
		if code, size := exchange(t, c, 3, 3<<20); code != wire.OK || size != 3<<20 {
			t.Errorf("a long request with room: %v, %d bytes", code, size)
		}
		awaitTaken(t, budget, func(n int64) bool { return n == 0 })
	})
}

// TestBudgetOfAnswers: what clients do not read takes up no more than the budget has, and is given back when they go.
func TestBudgetOfAnswers(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		budget := memory.NewBudget(8 << 20)
		long := make([]byte, 1<<20)
		n := w.serve(ServerConfig{Budget: budget, Requests: handlerFunc(func(r *Request) { r.Reply(wire.OK, 7, long) })})
		for range 10 {
			var requests []byte
			for id := range uint64(10) {
				requests = append(requests, request(id, 10)...)
			}
			if _, err := dialUnbuffered(t, n).Write(requests); err != nil {
				t.Fatal(err)
			}
		}
		awaitTaken(t, budget, func(n int64) bool { return n > 7<<20 && n <= 8<<20 })
		_ = n.server.Close()
		awaitTaken(t, budget, func(n int64) bool { return n == 0 })
	})
}

// TestStalledRequestEnds: who stops in the middle of a long request loses the connection, and who sends nothing between two
// requests does not.
func TestStalledRequestEnds(t *testing.T) {
	near, far := net.Pipe()
	deadlines := &deadlineConn{Conn: near}
	c := &conn{c: deadlines}
	c.frames = wire.NewReader(c, wire.MaxBody)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 2 {
			if _, err := c.frames.Read(); err != nil {
				t.Error(err)
			}
		}
	}()
	for _, size := range []int{1 << 20, 10} {
		if _, err := far.Write(request(1, size)); err != nil {
			t.Fatal(err)
		}
	}
	<-done
	if len(deadlines.set) < 2 || deadlines.set[0].IsZero() || !deadlines.set[len(deadlines.set)-1].IsZero() {
		t.Errorf("deadlines: %v", deadlines.set)
	}
}

// deadlineConn notes the deadlines for reading.
type deadlineConn struct {
	net.Conn
	set []time.Time
}

func (c *deadlineConn) SetReadDeadline(t time.Time) error {
	c.set = append(c.set, t)
	return nil
}
