package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

func TestTransfersOutliveTheirPayersLeader(t *testing.T) {
	ringcoretest.Simulate(t, 3, ringcore.Config{Partitions: 8, Services: services}, func(t *testing.T, c *ringcoretest.Cluster) {
		ctx := t.Context()
		if _, err := deposit.Do(ctx, c.Node(0), "ann", 100); err != nil {
			t.Fatal(err)
		}
		leader := c.Leader("accounts", "ann")
		for _, id := range []string{"t1", "t1", "t2", "t3"} { // one is repeated, and the money is enough for two
			if _, err := start.Do(ctx, c.Node(0), id, Order{From: "ann", To: "bob", Cents: 40}); err != nil {
				t.Fatal(err)
			}
		}
		c.Kill(leader)
		time.Sleep(20 * time.Second) // of virtual time

		for account, want := range map[string]int64{"ann": 20, "bob": 80} {
			if got, err := balance.Do(ctx, c.Node(0), account, struct{}{}); got != want {
				t.Errorf("%s has %d cents, want %d: %v", account, got, want, err)
			}
			if page, err := statement.Page(ctx, c.Node(0), account, typed.Paging{}); len(page.Items) != 2 {
				t.Errorf("the statement of %s is %v, want two transfers: %v", account, page.Items, err)
			}
		}
		states := map[string]int{}
		for _, id := range []string{"t1", "t2", "t3"} {
			transfer, err := get.Do(ctx, c.Node(0), id, struct{}{})
			if err != nil {
				t.Fatal(err)
			}
			states[transfer.State]++
		}
		if got := fmt.Sprint(states); got != "map[done:2 refused:1]" {
			t.Errorf("the transfers are %s", got)
		}
	})
}
