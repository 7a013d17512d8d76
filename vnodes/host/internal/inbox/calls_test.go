package inbox

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/vnodes/host/internal/fairqueue"
)

func numberedCall(n uint64, key string, timeout time.Duration) *wire.Request {
	r := &wire.Request{Op: wire.OpCommand, Gen: n, Deadline: time.Now().Add(timeout)}
	ticket := waiting.Ticket{Class: waiting.Call, Key: waiting.ID(key[0])}
	ticket.SetDeadline(r.Deadline, time.Now(), waiting.CommitTime)
	r.SetTicket(&ticket)
	return r
}

func asRetry(r *wire.Request) *wire.Request {
	ticket := *r.Ticket()
	ticket.Retry = true
	r.SetTicket(&ticket)
	return r
}

func TestMessagesOvertakeOnlySlowCalls(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		for takes, want := range map[time.Duration][]uint64{0: {1, 2, 3, 4}, fairqueue.ShortTurn: {1, 3, 4, 2}} {
			b := newInbox(nil)
			b.OfferCall(numberedCall(1, "a", time.Hour))
			b.OfferCall(numberedCall(2, "a", time.Hour))
			b.Offer(Message[int]{Request: numbered(3)})
			b.OfferCall(numberedCall(4, "b", time.Hour))
			b.Close()
			var ran numbers
			b.Run(func(m Message[int]) {
				ran.add(m.Request)
				time.Sleep(takes)
			})
			ran.expect(t, want...)
		}
	})
}

func TestCallIsRefusedInTimeWithoutTheWorker(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		refused := make(chan *wire.Request)
		b := new(Inbox[int])
		b.Init(nil, func(r *wire.Request) { refused <- r })
		b.OfferCall(asRetry(numberedCall(1, "a", time.Second)))
		b.OfferCall(numberedCall(2, "a", time.Minute))
		b.OfferCall(numberedCall(3, "a", time.Second))
		for _, want := range []uint64{3, 2} {
			if r := <-refused; r.Gen != want || time.Until(r.Deadline) <= 0 {
				t.Errorf("call %d is refused with %v left, want call %d", r.Gen, time.Until(r.Deadline), want)
			}
		}
		if b.Outstanding() != 1 {
			t.Errorf("%d are outstanding, want the one that must run", b.Outstanding())
		}
	})
}

// The worker's goroutine needs a moment to wake, in which the timer must not take the call from it.
func TestIdleWorkerRunsACallJustBeforeItsDeadline(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		b := new(Inbox[int])
		b.Init(nil, func(r *wire.Request) { t.Errorf("the call is refused with %v left", time.Until(r.Deadline)) })
		r := numberedCall(1, "a", time.Second)
		time.Sleep(time.Second - waiting.CommitTime/2)
		b.OfferCall(r)
		time.Sleep(time.Millisecond)
		b.Close()
		var ran numbers
		b.Run(func(m Message[int]) {
			if m.Request != nil {
				ran.add(m.Request)
			}
		})
		ran.expect(t, 1)
	})
}
