package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

func TestLotIsSoldThoughItsLeaderDies(t *testing.T) {
	pays := func(context.Context, typed.Run, Bid) (none, error) { return none{}, nil }
	cfg := ringcore.Config{Services: services(pays), WithoutKV: true}
	ringcoretest.Simulate(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		ctx := t.Context()
		leader := c.Leader("auction", "lot-7")
		if _, err := open.Do(ctx, leader, "lot-7", Offer{Seller: "sam", Seconds: 60}); err != nil {
			t.Fatal(err)
		}
		if _, err := bid.Do(ctx, leader, "lot-7", Bid{Bidder: "ann", Amount: 120}); err != nil {
			t.Fatal(err)
		}
		c.Kill(leader)          // a power failure
		c.Skip(2 * time.Minute) // nobody calls the lot meanwhile
		if got, err := balance.Do(ctx, c.Node(0), "sam", none{}); got != 120 {
			t.Errorf("sam has %d, want 120: %v", got, err)
		}
		if _, err := bid.Do(ctx, c.Restart(leader), "lot-7", Bid{Bidder: "bob", Amount: 130}); !errors.Is(err, errClosed) {
			t.Errorf("a late bid: %v, want %v", err, errClosed)
		}
	})
}
