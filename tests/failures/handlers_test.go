package failures

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// slowCount takes as long as its argument says, and returns how many such commands its key has had.
var slowCount = typed.Command[time.Duration, int]{Service: "counter", Name: "count"}

// withSlowCount runs a story with that service. slowRuns counts the runs of its handler that take any time.
func withSlowCount(t *testing.T, nodes int, story func(t *testing.T, c *testcluster.Cluster, slowRuns *atomic.Int32)) {
	var slowRuns atomic.Int32
	counter := typed.Service(slowCount.Service, slowCount.By(typed.Update(func(_ *ringcore.Tx, n *int, d time.Duration) (int, error) {
		if d > 0 {
			slowRuns.Add(1)
		}
		time.Sleep(d)
		*n++
		return *n, nil
	})))
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{counter}}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		c.SettledLeaderOf(slowCount.Service, "", "k")
		story(t, c, &slowRuns)
	})
}

// The commands that have waited for an election run in a row, for longer than one command may take.
func TestCommandsThatWaitedForAnElectionAreNotTakenForOne(t *testing.T) {
	const (
		handlerTime = 50 * time.Millisecond
		atOnce      = 40
		later       = 30
	)
	withSlowCount(t, 3, func(t *testing.T, c *testcluster.Cluster, _ *atomic.Int32) {
		_, err := slowCount.Do(t.Context(), c.Node(0), "k", 0) // the election must wait for the lease
		c.Must(err)
		c.Crash(c.LeaderOf(slowCount.Service, "", "k"))
		var callers sync.WaitGroup
		defer callers.Wait()
		for i := range atOnce + later {
			if i >= atOnce {
				time.Sleep(2 * handlerTime)
			}
			callers.Go(func() {
				if _, err := slowCount.Do(t.Context(), c.Node(i%2), "k", handlerTime); err != nil {
					t.Errorf("command %d: %v", i, err)
				}
			})
		}
	})
}

// A leader that gave way to the waiting callers would discard the command's outcome, and so would the next.
func TestSlowCommandCommitsOnABusyPartition(t *testing.T) {
	withSlowCount(t, 4, func(t *testing.T, c *testcluster.Cluster, slowRuns *atomic.Int32) {
		ways := []typed.Caller{typed.Client(c.Client(client.Config{}))}
		for _, n := range c.Nodes() {
			ways = append(ways, n)
		}
		for i, way := range ways {
			var callers sync.WaitGroup
			callers.Go(func() {
				_, err := slowCount.Do(t.Context(), way, "k", 3*time.Second)
				if runs := slowRuns.Swap(0); runs != 1 || err != nil {
					t.Errorf("way %d: the handler has run %d times: %v", i, runs, err)
				}
			})
			for j := range 40 {
				time.Sleep(100 * time.Millisecond)
				callers.Go(func() {
					_, err := slowCount.Do(t.Context(), ways[j%len(ways)], "k", 0)
					if err != nil && !errors.Is(err, client.ErrOverload) {
						t.Errorf("way %d, a quick command: %v", i, err)
					}
				})
			}
			callers.Wait()
		}
	})
}

func TestLeaderGivesWayToOthersIfACommandHangs(t *testing.T) {
	const hangTime = 20 * time.Second
	withSlowCount(t, 3, func(t *testing.T, c *testcluster.Cluster, _ *atomic.Int32) {
		other := c.Others(c.LeaderOf(slowCount.Service, "", "k"))[0]
		patient, cancel := context.WithTimeout(t.Context(), hangTime-time.Second)
		defer cancel()
		var hung sync.WaitGroup
		defer hung.Wait()
		hung.Go(func() { _, _ = slowCount.Do(patient, other, "k", hangTime) })
		time.Sleep(100 * time.Millisecond)
		_, _ = slowCount.Do(t.Context(), other, "k", 0) // it waits for all of its 5 s
		testcluster.Within(t, time.Second, "another replica leads", func() error {
			_, err := slowCount.Do(t.Context(), other, "k", 0)
			return err
		})
		time.Sleep(hangTime)
		if n, err := slowCount.Do(t.Context(), other, "k", 0); n != 2 {
			t.Errorf("the next command is number %d, want 2: %v", n, err)
		}
	})
}
