package failures

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// A node that crashes or loses power at any moment of a join comes up as a member or alone, and both sides agree.
func TestKillDuringJoin(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	const moments = 6
	testcluster.Simulate(t, 1, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		n1, members, alone := c.Node(0), c.Nodes(), 0
		join := admin.JoinRequest{Seed: n1.Info().Addr, Commit: true}
		c.Put("k", "v")
		first, began := c.Join(testcluster.Alone), time.Now()
		must(t, first.Admin().Join(t.Context(), join))
		whole := time.Since(began)
		members = append(members, first)
		c.Settle()

		for i := range moments + 1 {
			n := c.Join(testcluster.Alone)
			var joining sync.WaitGroup
			joining.Go(func() { _ = n.Admin().Join(t.Context(), join) }) // the crash may end it
			time.Sleep(whole * time.Duration(i) / moments)
			[]func(*node.Node){c.Crash, c.Kill}[i%2](n)
			joining.Wait()
			if n = c.Restart(n); ringAt(t, n).ClusterID == ringAt(t, n1).ClusterID {
				c.Settle()
				c.WantGet("k", "v", n)
				c.Leave(n)
			} else {
				alone++
				c.Settle(n)
				c.PutAt(n, "own", "data")
				c.Stop(n)
			}
			c.Settle()
			if all, err := n1.Admin().Members(t.Context()); err != nil || len(all) != len(members) {
				t.Fatalf("after %s the members are %+v, error %v", n.Name(), all, err)
			}
		}
		if alone == 0 || alone > moments {
			t.Errorf("%d of %d nodes stayed alone: the crashes miss the join", alone, moments+1)
		}
	})
}

// Transfers keep to their limits, and a session is committed although its receiver or sender crashes halfway.
func TestLimitedTransfersGoOn(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	const keys, rate = 128, 512 << 10
	value := strings.Repeat("v", 64<<10)
	testcluster.Simulate(t, 1, node.Config{Replicas: 1, Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		sender := c.Node(0)
		c.Fill(keys, value)
		limits, err := sender.Admin().SetLimits(t.Context(), admin.LimitsRequest{Limits: admin.Limits{Out: 1, BytesOut: rate}})
		if err != nil || limits.Out != 1 || limits.BytesOut != rate {
			t.Fatalf("limits %+v, error %v", limits, err)
		}
		receiver := c.Join()

		session := awaitHalfway(t, sender)
		c.Crash(receiver)
		c.Restart(receiver)
		if x := awaitEnd(t, sender, session); x.Outcome != "committed" || x.Seconds < 0.7*float64(x.Bytes)/rate {
			t.Errorf("its receiver has crashed: %+v", x)
		}
		session = awaitHalfway(t, sender)
		c.Crash(sender)
		sender = c.Restart(sender)
		if x := awaitEnd(t, sender, session); x.Outcome != "committed" {
			t.Errorf("its sender has crashed: %+v", x)
		}

		_, err = sender.Admin().SetLimits(t.Context(), admin.LimitsRequest{Reset: true})
		must(t, err)
		c.Settle()
		c.WantFilled(keys, value)
	})
}

// awaitHalfway waits for a move that is about half done. There may be only one at a time.
func awaitHalfway(t *testing.T, n *node.Node) (session string) {
	t.Helper()
	testcluster.Eventually(t, "a move is half done", func() error {
		view, err := n.Admin().Transfers(t.Context())
		moves := slices.DeleteFunc(view.Active, func(x admin.TransferView) bool { return x.Kind != "move" })
		if len(moves) > 1 {
			t.Fatalf("the limit is one, and these run: %+v", moves)
		}
		if len(moves) == 0 || moves[0].Phase != "fold" || moves[0].Percent < 40 || moves[0].Percent > 80 {
			return fmt.Errorf("%+v, error %v", moves, err)
		}
		session = moves[0].Session
		return nil
	})
	return session
}

func awaitEnd(t *testing.T, n *node.Node, session string) (ended admin.EndedView) {
	t.Helper()
	testcluster.Eventually(t, "session "+session+" ends", func() error {
		view, err := n.Admin().Transfers(t.Context())
		for _, ended = range view.Ended {
			if ended.Session == session {
				return nil
			}
		}
		return fmt.Errorf("%+v, error %v", view.Active, err)
	})
	return ended
}
