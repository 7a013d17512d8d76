package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// bank is a payment provider that takes two seconds, declines mallory, and loses its first reply to each charge.
type bank struct {
	mu      sync.Mutex
	charges map[string]int64 // by idempotency key
}

func (b *bank) charge(ctx context.Context, run typed.Run, winner Bid) (none, error) {
	if winner.Bidder == "mallory" {
		return none{}, typed.Permanent(errors.New("card declined"))
	}
	repeated := b.book(run.ID, winner.Amount)
	select {
	case <-ctx.Done():
		return none{}, ctx.Err()
	case <-time.After(2 * time.Second):
	}
	if !repeated {
		return none{}, errors.New("connection reset")
	}
	return none{}, nil
}

func (b *bank) book(id string, amount int64) (repeated bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, repeated = b.charges[id]
	b.charges[id] = amount
	return repeated
}

func (b *bank) total() (sum int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, amount := range b.charges {
		sum += amount
	}
	return sum
}

func simulate(t *testing.T, test func(*testing.T, *ringcoretest.Cluster, *bank)) {
	t.Helper()
	t.Parallel()
	b := &bank{charges: make(map[string]int64)}
	cfg := ringcore.Config{Services: services(b.charge), WithoutKV: true}
	ringcoretest.Simulate(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) { test(t, c, b) })
}

// offer opens a lot of sam's, with one bid unless bidder is empty.
func offer(t *testing.T, on typed.Caller, key string, seconds int32, b Bid) {
	t.Helper()
	_, err := open.Do(t.Context(), on, key, Offer{Seller: "sam", Seconds: seconds})
	if err == nil && b.Bidder != "" {
		_, err = bid.Do(t.Context(), on, key, b)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestEachSaleIsChargedAndCreditedOnce(t *testing.T) {
	simulate(t, func(t *testing.T, c *ringcoretest.Cluster, b *bank) {
		var want int64
		states := make(map[string]string)
		for i := range 18 {
			key, amount := fmt.Sprint("lot-", i), int64(1)<<i // no two sums are alike
			offer(t, c.Node(i%3), key, int32(5+2*i), Bid{[]string{"ann", "mallory", ""}[i%3], amount})
			if states[key] = []string{"sold", "unpaid", "unsold"}[i%3]; states[key] == "sold" {
				want += amount
			}
		}
		c.RandomFaults(45 * time.Second)
		ringcoretest.Eventually(t, "all lots are settled", func() error {
			for key, state := range states {
				if lot, err := get.Do(t.Context(), c.Node(0), key, none{}); lot.State != state {
					return fmt.Errorf("%s is %+v, want %s: %w", key, lot, state, err)
				}
			}
			return nil
		})
		c.Skip(time.Hour) // for the last credits, and for repeats to show
		if got, err := balance.Do(t.Context(), c.Node(0), "sam", none{}); got != want || b.total() != want {
			t.Errorf("sam has %b and the bank has charged %b, want %b: %v", got, b.total(), want, err)
		}
	})
}

// The leader is killed while it waits for the bank.
func TestSubscriberSeesTheSale(t *testing.T) {
	simulate(t, func(t *testing.T, c *ringcoretest.Cluster, b *bank) {
		on := typed.Client(c.Client(client.Config{}))
		offer(t, on, "lot-7", 5, Bid{"ann", 120})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var seen []string
		for lot, err := range get.Follow(ctx, on, "lot-7", none{}) {
			if err != nil {
				t.Fatalf("after %v: %v", seen, err)
			}
			if seen = append(seen, lot.State); lot.State != "open" && lot.State != "charging" {
				break
			}
			if lot.State == "charging" {
				time.Sleep(time.Second)
				c.Kill(c.Leader("auction", "lot-7"))
			}
		}
		if want := []string{"open", "charging", "sold"}; !slices.Equal(seen, want) || b.total() != 120 {
			t.Errorf("saw %v and the bank has charged %d, want %v and 120", seen, b.total(), want)
		}
	})
}

func TestRefusals(t *testing.T) {
	simulate(t, func(t *testing.T, c *ringcoretest.Cluster, _ *bank) {
		ctx, n := t.Context(), c.Node(0)
		offer(t, n, "lot-7", 60, Bid{"ann", 120})
		refused := func(want error) func(any, error) {
			return func(_ any, err error) {
				t.Helper()
				if !errors.Is(err, want) {
					t.Errorf("got %v, want %v", err, want)
				}
			}
		}
		refused(ringcore.ErrConflict)(open.Do(ctx, n, "lot-7", Offer{"sue", 60}))
		refused(ringcore.ErrBadRequest)(open.Do(ctx, n, "lot-8", Offer{"sue", 0}))
		refused(errTooLow)(bid.Do(ctx, n, "lot-7", Bid{"bob", 120}))
		refused(ringcore.ErrBadRequest)(bid.Do(ctx, n, "lot-7", Bid{"", 130}))
		refused(ringcore.ErrNotFound)(bid.Do(ctx, n, "lot-8", Bid{"bob", 130}))
		refused(ringcore.ErrNotFound)(get.Do(ctx, n, "lot-8", none{}))
		refused(ringcore.ErrRefused)(credit.Do(ctx, n, "mallory", 1000))
	})
}

// A command that writes and then fails has its vnode replaced, so a refusal must come before the first write.
func TestRefusedBidKeepsItsVnode(t *testing.T) {
	var made atomic.Int32
	all := services(func(context.Context, typed.Run, Bid) (none, error) { return none{}, nil })
	newAuction := all[0].New
	all[0].New = func(p ringcore.Partition) ringcore.Vnode {
		made.Add(1)
		return newAuction(p)
	}
	ringcoretest.Simulate(t, 1, ringcore.Config{Services: all, WithoutKV: true}, func(t *testing.T, c *ringcoretest.Cluster) {
		offer(t, c.Node(0), "lot-7", 60, Bid{"ann", 120})
		before := made.Load()
		for range 3 {
			if _, err := bid.Do(t.Context(), c.Node(0), "lot-7", Bid{"bob", 100}); !errors.Is(err, errTooLow) {
				t.Fatalf("got %v, want %v", err, errTooLow)
			}
		}
		if more := made.Load() - before; more != 0 {
			t.Errorf("refused bids have made %d vnodes", more)
		}
	})
}
