package members

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// A plan is read while earlier transfers go on, and can be committed. Another staged change makes it another plan.
func TestPlanIsCommittedWhilePartitionsMove(t *testing.T) {
	story(t, 0, node.Config{Partitions: 16, Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		proceed := make(chan struct{}, 1) // lets one transfer end
		defer close(proceed)
		n1 := c.Join(failpoint(func(p wire.Failpoint) {
			if p == wire.SourceProposing {
				<-proceed
			}
		}))
		_, err := n1.Admin().SetLimits(t.Context(), admin.LimitsRequest{Limits: admin.Limits{In: 1, Out: 1}})
		c.Must(err)
		n2 := c.Join()
		awaitMoving := func(mostLeft int) {
			await(t, "partitions move", func() bool {
				st := state(n1)
				return len(st.Transfers) > 0 && st.WaitingSteps() > 0 && st.WaitingSteps() <= mostLeft
			})
		}
		weigh := func(w int) { c.Must(tryChange(t, n1, admin.ChangeRequest{Kind: "set", Node: "n1", Weight: &w})) }
		awaitMoving(16)
		weigh(2)
		read, left := readPlan(t, n1), state(n1).WaitingSteps()
		proceed <- struct{}{}
		awaitMoving(left - 1)
		weigh(3)
		wantCode(t, n2.Admin().CommitPlan(t.Context(), read.Plan), wire.Conflict)
		weigh(2)
		c.Must(n2.Admin().CommitPlan(t.Context(), read.Plan))
		if state(n1).WaitingSteps() == 0 {
			t.Error("nothing moved any more when the plan was committed")
		}
	})
}

// A new replica reads every existing one, and the plan counts that as the transfers do.
func TestPlanCountsWhatTransfersRead(t *testing.T) {
	story(t, 3, node.Config{Replicas: 2}, func(t *testing.T, c *testcluster.Cluster) {
		const keys = 32
		n1 := c.Node(0)
		for _, x := range []struct {
			service, kind string
			change        admin.ChangeRequest
			copies        int64
		}{
			{"all", "add", admin.ChangeRequest{Kind: "set", Replicas: new(3)}, 2},
			{"one", "catch-up", admin.ChangeRequest{Kind: "set", Service: "one", Replicas: new(2)}, 1},
		} {
			for i := range keys {
				_, err := n1.Command(t.Context(), x.service, wire.Call{Key: key(i), Body: make([]byte, 10_000), Quorum: wire.QuorumAll})
				c.Must(err)
			}
			c.Must(tryChange(t, n1, x.change))
			await(t, "the plan counts the records of each "+x.kind, func() bool { // followers apply their logs a little later
				var sum int64
				for _, transfer := range readPlan(t, n1).Transfers {
					if transfer.Kind == x.kind && transfer.Records != nil {
						sum += *transfer.Records
					}
				}
				return sum == x.copies*keys
			})
			c.Must(n1.Admin().ClearPlan(t.Context()))
		}
	}, testcluster.Services(testcluster.Service("all", 0, testcluster.Register{}), testcluster.Service("one", 1, testcluster.Register{})))
}

// A transfer's driver hangs on a node that is up. The leader aborts the transfer, says why, and begins it anew.
func TestHungDriverIsGivenUp(t *testing.T) {
	testenv.SlowUnderRace(t)
	story(t, 0, node.Config{Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		var hung atomic.Bool
		held, release := context.WithCancel(t.Context())
		defer release()
		n1 := c.Join(failpoint(func(p wire.Failpoint) {
			if p == wire.SourceOpened && !hung.Swap(true) {
				<-held.Done()
			}
		}))
		c.Join()
		testcluster.Within(t, 10*time.Minute, "the transfer is given up, and the one that follows it too", func() error {
			stuck := 0
			for _, e := range state(n1).Ended {
				if !e.Committed && strings.HasPrefix(e.Reason, "stuck: its driving node is up") {
					stuck++
				}
			}
			if stuck < 2 {
				return fmt.Errorf("%d were", stuck)
			}
			return nil
		})
		release()
		c.Settle()
	})
}
