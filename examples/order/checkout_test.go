package main

import (
	"context"
	"errors"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestOrderIsPaidOnceWhereverANodeDies(t *testing.T) {
	bank := new(fakeBank)
	cfg := ringcore.Config{Services: services(bank), Partitions: 8, WithoutKV: true}
	ringcoretest.CrashAtEachStep(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		bank.reset()
		on := typed.Client(c.Client(client.Config{}))
		addLamps(t, on, 5)
		must(t, checkout.Start(t.Context(), on, "order-1", Order{Item: "lamp", Count: 2, Cents: 900}))
		must(t, approve.Send(t.Context(), on, "order-1", none{}))
		_, err := checkout.Result(t.Context(), on, "order-1")
		must(t, err)
		wantLamps(t, on, 3)
		bank.wantCents(t, 900)
	})
}

func TestFailedOrdersAreUndone(t *testing.T) {
	bank := new(fakeBank)
	bank.reset()
	cfg := ringcore.Config{Services: services(bank), Partitions: 8, WithoutKV: true}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		c.Limit(10 * time.Minute)
		ctx := t.Context()
		on := c.Node(0)
		wantUndone := func(key string, want error) {
			t.Helper()
			if _, err := checkout.Result(ctx, on, key); !errors.Is(err, want) {
				t.Errorf("the order %q ends with %v, want %v", key, err, want)
			}
			wantLamps(t, on, 5)
			bank.wantCents(t, 0)
		}
		addLamps(t, on, 5)
		two := Order{Item: "lamp", Count: 2, Cents: 900}

		must(t, checkout.Start(ctx, on, "empty", Order{}))
		wantUndone("empty", ringcore.ErrBadRequest)

		must(t, checkout.Start(ctx, on, "large", Order{Item: "lamp", Count: 6}))
		wantUndone("large", errSoldOut)

		must(t, checkout.Start(ctx, on, "ignored", two))
		c.Skip(47 * time.Hour)
		wantLamps(t, on, 3)
		c.Skip(2 * time.Hour)
		wantUndone("ignored", errNotApproved)

		must(t, checkout.Start(ctx, on, "declined", two))
		must(t, approve.Send(ctx, on, "declined", none{}))
		wantUndone("declined", errDeclined)

		must(t, checkout.Start(ctx, on, "unanswered", two))
		must(t, approve.Send(ctx, on, "unanswered", none{}))
		c.Skip(time.Hour) // the order waits out the outage
		wantLamps(t, on, 3)
		bank.wantCents(t, 900)
		must(t, checkout.Cancel(ctx, on, "unanswered"))
		wantUndone("unanswered", workflow.ErrCanceled)
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func addLamps(t *testing.T, on typed.Caller, count uint32) {
	t.Helper()
	_, err := add.Do(t.Context(), on, "lamp", count)
	must(t, err)
}

func wantLamps(t *testing.T, on typed.Caller, want int64) {
	t.Helper()
	if got, err := get.Do(t.Context(), on, "lamp", none{}); got != want {
		t.Errorf("%d lamps are left, want %d: %v", got, want, err)
	}
}

var errDeclined = typed.NewError("card_declined", 402)

// fakeBank refuses the order "declined". It charges the order "unanswered", but its replies get lost.
type fakeBank struct {
	mu       sync.Mutex
	payments map[string]payment // by idempotency key
}

type payment struct {
	order string
	cents uint32
}

func (b *fakeBank) reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.payments = make(map[string]payment)
}

func (b *fakeBank) Charge(_ context.Context, run typed.Run, cents uint32) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if run.Key == "declined" {
		return "", errDeclined
	}
	b.payments[run.ID] = payment{run.Key, cents}
	if run.Key == "unanswered" {
		return "", errors.New("connection reset")
	}
	return run.ID, nil
}

func (b *fakeBank) Refund(_ context.Context, run typed.Run, _ none) (none, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.payments, func(_ string, p payment) bool { return p.order == run.Key })
	return none{}, nil
}

func (b *fakeBank) wantCents(t *testing.T, want uint32) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	var got uint32
	for _, p := range b.payments {
		got += p.cents
	}
	if got != want {
		t.Errorf("the bank has charged %d cents, want %d", got, want)
	}
}
