package cuts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func pending(t *testing.T, n *node.Node, service string) []admin.DeferredCall {
	t.Helper()
	view, err := n.Admin().(admin.ServiceOperator).DeferredCalls(t.Context(), service, admin.DeferredQuery{Limit: 1000})
	if err != nil {
		t.Fatal(err)
	}
	return view.Calls
}

// The receiver remembers a number of the sender's former life, which followed a clock that was ahead.
func TestSenderThatIsAddedAgain(t *testing.T) {
	// In the second case the clock passes that number between two letters of one batch.
	for _, ahead := range []time.Duration{time.Hour, 20 * time.Second} {
		t.Run(fmt.Sprint(ahead), func(t *testing.T) { senderIsAddedAgain(t, ahead) })
	}
}

func senderIsAddedAgain(t *testing.T, ahead time.Duration) {
	cfg := new(post).config(8, 1)
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		boot := func(skew time.Duration, opts ...testcluster.Option) *node.Node {
			n := c.Node(0)
			c.Stop(n)
			c.Machine(n).SetClock(skew)
			return c.Restart(n, opts...)
		}
		send(t, boot(ahead), "from", mailing{To: "box", Count: 1})
		wantTaken(t, c.Node(0), "box", "from", 1)
		boot(0, testcluster.Services(cfg.Services[1]))
		c.Change(admin.ChangeRequest{Kind: "remove-service", Service: senders, AcceptLoss: true})
		n := boot(0, testcluster.Services(cfg.Services...))
		c.Settle()
		other := neighbour(n, "from")
		release := holdAll(c)
		send(t, n, other, mailing{To: "box", Count: 5})
		time.Sleep(20 * time.Second)
		send(t, n, other, mailing{To: "box", Count: 5})
		release()
		wantTaken(t, n, "box", other, 10)
	})
}

func TestLackingMethodHoldsUpOnlyItsPair(t *testing.T) {
	const behind = 300 // more than a batch, or a step
	p := new(post)
	testcluster.Simulate(t, 1, p.config(8, 1), func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		otherSender, otherBox := neighbour(n, "from"), neighbour(n, "box")
		send(t, n, "from", mailing{To: "box", Count: 1, Novel: true})
		send(t, n, "from", mailing{To: "box", Count: behind})
		send(t, n, "from", mailing{To: otherBox, Count: 1})
		send(t, n, otherSender, mailing{To: "box", Count: 1})
		wantTaken(t, n, otherBox, "from", 1)
		wantTaken(t, n, "box", otherSender, 1)
		calls := pending(t, n, boxes)
		if len(calls) != 1+behind || calls[0].Tries == 0 || !strings.Contains(calls[0].Error, "no such method") || calls[1].Error == "" {
			t.Fatalf("%d calls are pending, first %+v", len(calls), calls[:min(len(calls), 2)])
		}
		c.AwaitStatus(n, "it warns", func(s *admin.StatusView) bool { return testcluster.Mentions(s, "method_missing") == nil })

		c.Resize(16)
		send(t, n, "from", mailing{To: "box", Count: 1})
		dir := backUp(t, c, "")
		restored := c.Join(testcluster.Alone, func(s *testcluster.Spec) { s.Partitions = 8 })
		c.Must(c.TryRestore(restored, dir))
		send(t, restored, "from", mailing{To: "box", Count: 1})
		p.upgraded.Store(true)
		wantTaken(t, n, "box", "from", behind+2)
		wantTaken(t, restored, "box", "from", behind+3)
	})
}

func TestPendingMessageShowsWhyItWaits(t *testing.T) {
	p := new(post)
	testcluster.Simulate(t, 2, p.config(8, 1), func(t *testing.T, c *testcluster.Cluster) {
		n, box := c.LeaderOf(senders, "", "from"), "box"
		for c.LeaderOf(boxes, "", box) == n {
			box += "x"
		}
		down := c.Others(n)[0]
		c.Kill(down)
		send(t, n, "from", mailing{To: box, Count: 2})
		time.Sleep(15 * time.Second)
		if calls := pending(t, n, senders); len(calls) != 2 || calls[0].Tries == 0 || calls[0].Error == "" {
			t.Errorf("pending: %+v", calls)
		}
		c.Restart(down)
		wantTaken(t, n, box, "from", 2)
	})
}

// Messages of a full and an incremental backup are merged into a cluster whose outbox is in use: the one that they
// come from, where some have run since and some still wait.
func TestMergedMessagesKeepTheirOrder(t *testing.T) {
	for _, each := range []int{40, 1500} {
		t.Run(fmt.Sprint(each), func(t *testing.T) {
			p := new(post)
			testcluster.Simulate(t, 1, p.config(8, 1), func(t *testing.T, c *testcluster.Cluster) {
				n := c.Node(0)
				send(t, n, "from", mailing{To: "box", Count: 1})
				wantTaken(t, n, "box", "from", 1)
				release := holdAll(c)
				send(t, n, "from", mailing{To: "box", Count: each})
				full := backUp(t, c, "")
				send(t, n, "from", mailing{To: "box", Count: each})
				later := backUp(t, c, full)
				p.delay.Store(int64(10 * time.Millisecond))
				release()
				time.Sleep(300 * time.Millisecond)
				c.Must(c.TryRestore(n, later))
				p.delay.Store(0)
				wantTaken(t, n, "box", "from", 1+2*each)

				c.Must(c.TryRestore(n, later)) // now that all have run
				wantTaken(t, n, "box", "from", 1+2*each)
			})
		})
	}
}
