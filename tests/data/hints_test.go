package data

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

func awaitHintsDelivered(t *testing.T, c *cluster) {
	t.Helper()
	for _, n := range c.Nodes() {
		await(t, n.Name()+" delivers its hints", func() (any, bool) { return nil, n.Parts().Vnodes.Holding() == 0 })
	}
}

// The tutorial's example of hinted handoff.
func TestWritesForADeadNodeReachItWhenItReturns(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, n := range []int{1, 3} {
		subStory(t, fmt.Sprint(n, " replicas"), 3, node.Config{Buckets: "quorum", Replicas: n}, func(t *testing.T, c *cluster) {
			n1 := c.Node(0)
			dead := replicas(c, n1.Locate("default", []byte(testcluster.Key(0))))[0]
			c.Fill(100, "old")
			c.Stop(dead)
			if n == 1 {
				_, err := values(t.Context(), c.Node(0), "default", testcluster.Key(0), kv.Options{})
				wantErr(t, err, client.ErrUnavailable)
			}
			c.Fill(100, "new")
			c.WantFilled(100, "new")
			back := c.Restart(dead)
			c.WantFilled(100, "new")
			awaitHintsDelivered(t, c)
			wantOwnCopies(t, back, 100, "new")
		})
	}
}

// Hints show in the status, on their way also as transfers, and not at all once they have arrived.
func TestHintsShowUntilTheyHaveCome(t *testing.T) {
	simulate(t, 2, node.Config{Replicas: 1, HintBytes: 1}, func(t *testing.T, c *cluster) { // one chunk goes in a minute
		holder, owner := c.Node(0), c.Node(1)
		shows := func(held, coming bool) func(*admin.StatusView) bool {
			return func(s *admin.StatusView) bool {
				return held == slices.ContainsFunc(s.Hints, func(h admin.HintsView) bool {
					return h.For == "n2" && slices.Equal(h.Holders, []string{"n1"}) && h.Records > 0
				}) && coming == slices.ContainsFunc(s.Transfers.Active, func(x admin.TransferView) bool {
					return x.Kind == "hinted" && x.From == "n1" && x.To == "n2"
				})
			}
		}
		c.Stop(owner)
		c.Fill(50, "v")
		if s, err := holder.Admin().Status(t.Context()); err != nil || !shows(true, false)(&s) {
			t.Errorf("while n2 is down: %+v, %v", s, err)
		}
		owner = c.Restart(owner)
		c.AwaitStatus(owner, "hints are on their way", shows(true, true))
		c.Restart(holder, func(s *testcluster.Spec) { s.HintBytes = 0 })
		awaitHintsDelivered(t, c)
		c.AwaitStatus(owner, "all have arrived", shows(false, false))
	})
}

// One replica has a newer version. A read finds it, and the others get it without another read.
func TestReadRepairOfAnyService(t *testing.T) {
	simulate(t, 3, node.Config{Services: service(3, testcluster.Highest{})}, func(t *testing.T, c *cluster) {
		n1, n2, _ := three(c)
		call := wire.Call{Bucket: "b", Key: []byte("k"), Body: []byte("1"), Quorum: wire.QuorumAll}
		wantNew := func(n *node.Node) {
			if got, err := n.Query(t.Context(), "s", call); string(got) != "2" {
				t.Errorf("%s reads %q, %v", n.Name(), got, err)
			}
		}
		_, err := n1.Command(t.Context(), "s", call)
		noError(t, err)
		plantNewest(t, n2, "s", n2.Locate("b", call.Key), call.Key, []byte("2"))
		wantNew(n1)
		time.Sleep(time.Second)
		call.Quorum = 1 // of each node's own copy
		for _, n := range c.Nodes() {
			wantNew(n)
		}
		if repairs, replicas := metric(n1, "read_repairs_total"), metric(n1, "read_repairs_replicas_total"); repairs != 1 || replicas != 2 {
			t.Errorf("%d repairs of %d replicas are counted", repairs, replicas)
		}
	})
}
