package client

import (
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// Requests are written at once while few are under way, and gather behind those. The reader writes
// them when the callers that it has woken have run, and the cork's timer when no answer comes.
func TestRequestsGather(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		nc, other := net.Pipe()
		c := &Client{born: time.Now()}
		l := newLink(c, newPeer(c, "n1", "n1", ""), nc)
		writes := make(chan int, 100)
		var both sync.WaitGroup
		both.Go(l.write)
		both.Go(func() {
			b := make([]byte, 1<<20)
			for {
				n, err := other.Read(b)
				if err != nil {
					return
				}
				writes <- n / wire.HeaderSize
			}
		})
		send := func(op wire.Op, n int) {
			t.Helper()
			for range n {
				pending := newCall()
				pending.schedule(0, never, false)
				if err := l.send(&wire.Header{Kind: wire.KindRequest, Op: op}, pending); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
			}
		}
		wrote := func(want ...int) {
			t.Helper()
			synctest.Wait()
			if len(writes) != len(want) {
				t.Fatalf("%d writes, want %d", len(writes), len(want))
			}
			for _, n := range want {
				if got := <-writes; got != n {
					t.Fatalf("a write of %d frames, want %d", got, n)
				}
			}
		}
		send(wire.OpQuery, gatherFrom)
		wrote(1, 1, 1, 1)
		send(wire.OpQuery, 2)
		send(wire.OpCommand, 1)
		wrote()
		woken := l.calls[1]
		both.Go(l.read)
		if _, err := other.Write(wire.AppendFrame(nil, &wire.Header{Kind: wire.KindReply, ID: 1}, nil)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		send(wire.OpCommand, 1)
		wrote()
		(<-woken.done).woken.Done()
		wrote(4)
		send(wire.OpQuery, 2)
		wrote()
		time.Sleep(2 * socket.CorkTick)
		wrote(2)
		send(wire.OpQuery, gatherFrom+1) // the slow ones no longer count
		wrote(1, 1, 1, 1)
		l.out.Flush()
		wrote(1)
		for id := range l.last {
			l.deliver(id+1, answer{})
		}
		if l.recent != 0 {
			t.Errorf("%d requests are under way when all are answered", l.recent)
		}
		send(wire.OpQuery, 1)
		wrote(1)
		l.fail(ErrClosed)
		both.Wait()
	})
}
