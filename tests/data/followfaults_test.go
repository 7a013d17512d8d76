package data

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// Each fault strikes the leader while a subscriber waits there. The subscriber gets what is written during the fault, if
// the other replicas can serve, and what is written after it.
func TestSubscriberUnderEveryFault(t *testing.T) {
	testenv.SlowUnderRace(t)
	cfg := new(board).config(3)
	simulate(t, 3, cfg, func(t *testing.T, c *cluster) {
		r, subscriber := rand.New(rand.NewPCG(c.Seed, 0)), typed.Client(c.Client(client.Config{}))
		value, nodes := 1, c.Nodes()
		setBoard(t, subscriber, record{Value: value})

		var seen atomic.Int64
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		running.Go(func() {
			for got, err := range getRecord.Follow(ctx, subscriber, "k", "") {
				if before := seen.Swap(int64(got)); ctx.Err() == nil && (err != nil || int64(got) <= before) {
					t.Errorf("the subscriber got %d, %v after %d", got, err, before)
				}
			}
		})
		check := func(writer typed.Caller, when string) {
			t.Helper()
			value++
			setBoard(t, writer, record{Value: value})
			testcluster.Within(t, 8*time.Second, "the subscriber has the value written "+when, func() error {
				if got := seen.Load(); got != int64(value) {
					return fmt.Errorf("it has %d, not %d", got, value)
				}
				return nil
			})
		}
		for _, fault := range disturbance.NodeFaults() {
			time.Sleep(time.Second) // the subscriber waits again
			leader := c.LeaderOf("board", "", "k")
			writer := testcluster.Pick(r, c.Others(leader))
			disturbance.InjectAt(c, r, fault, disturbance.Victim{Node: leader})
			if fault.Reach <= disturbance.Hinders {
				check(writer, "during "+fault.Name)
			}
			c.Recover(nodes...)
			check(subscriber, "after "+fault.Name)
		}
	})
}
