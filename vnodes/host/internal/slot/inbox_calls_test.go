package slot

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/waiting"
)

func numberedCall(n uint64, key string, timeout time.Duration) *wire.Request {
	r := &wire.Request{Op: wire.OpCommand, Gen: n, Deadline: time.Now().Add(timeout)}
	r.Ticket = waiting.Ticket{Class: waiting.Call, Key: waiting.ID(key[0])}
	r.Ticket.SetDeadline(r.Deadline, time.Now(), waiting.CommitTime)
	return r
}

func asRetry(r *wire.Request) *wire.Request {
	r.Ticket.Retry = true
	return r
}

func TestMessagesOvertakeOnlySlowCalls(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		for takes, want := range map[time.Duration][]uint64{0: {1, 2, 3, 4}, shortTurn: {1, 3, 4, 2}} {
			b := newInbox(nil)
			b.offerCall(numberedCall(1, "a", time.Hour))
			b.offerCall(numberedCall(2, "a", time.Hour))
			b.offer(message{req: numbered(3)})
			b.offerCall(numberedCall(4, "b", time.Hour))
			b.close()
			var ran numbers
			b.run(func(m message) {
				ran.add(m.req)
				time.Sleep(takes)
			})
			ran.expect(t, want...)
		}
	})
}

func TestCallIsRefusedInTimeWithoutTheWorker(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		refused := make(chan *wire.Request)
		b := new(inbox)
		b.init(nil, func(r *wire.Request) { refused <- r })
		b.offerCall(asRetry(numberedCall(1, "a", time.Second)))
		b.offerCall(numberedCall(2, "a", time.Minute))
		b.offerCall(numberedCall(3, "a", time.Second))
		for _, want := range []uint64{3, 2} {
			if r := <-refused; r.Gen != want || Late(r) {
				t.Errorf("call %d is refused with %v left, want call %d", r.Gen, time.Until(r.Deadline), want)
			}
		}
		if b.outstanding() != 1 {
			t.Errorf("%d are outstanding, want the one that must run", b.outstanding())
		}
	})
}

func TestOnlyARegularlySlowMethodCounts(t *testing.T) {
	var m slowMethods
	found := make(map[string]bool)
	for i := range 100 {
		for method, every := range map[string]int{"seldom": 10, "often": 3} {
			regularly := m.note(method, i%every == 0)
			found[method] = found[method] || regularly
		}
	}
	if found["seldom"] || !found["often"] {
		t.Errorf("regularly slow: %v", found)
	}
}
