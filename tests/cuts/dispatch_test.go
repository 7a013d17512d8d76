package cuts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// Only the caller who asks for all replicas waits for a slow one. The partition's messages, and so cuts, do not.
func TestMessagesDoNotWaitForAllReplicas(t *testing.T) {
	testcluster.Simulate(t, 3, new(post).config(8, 3), func(t *testing.T, c *testcluster.Cluster) {
		c.AwaitHealthy()
		other := neighbour(c.Node(0), "from")
		box := neighbour(c.Node(0), other)
		send(t, c.Node(0), other, mailing{To: box, Count: 1})
		wantTaken(t, c.Node(0), box, other, 1)
		time.Sleep(5 * time.Second) // the preferred replica leads both services
		n := c.LeaderOf(senders, "", "from")
		c.Machine(c.Others(n)[0]).SetDisk(func(d *sim.Disk) { d.Hung = true })
		toAll := mail
		toAll.Quorum = ringcore.All
		stop := repeat(time.Millisecond, func() {
			_, _ = toAll.Do(t.Context(), n, "from", mailing{To: box, Count: 1}) // it cannot succeed
		})
		defer stop()
		defer c.Heal()
		time.Sleep(50 * time.Millisecond)

		began := time.Now()
		send(t, n, other, mailing{To: box, Count: 1})
		wantTaken(t, n, box, other, 2)
		if took := time.Since(began); took > time.Second {
			t.Errorf("another key's message took %v", took)
		}
	})
}

// The deletions of short messages are longer than their batches, and those of one dispatch must fit into a log entry.
func TestBacklogOfShortMessagesIsDeleted(t *testing.T) {
	testenv.SlowUnderRace(t)
	const partitions, each = 64, 160
	ping := typed.Command[int, none]{Service: "s", Name: "p"}
	ping.Bucket = strings.Repeat("b", 1000)
	spray := typed.Command[mailing, none]{Service: "s", Name: "spray"}
	service := typed.Service("s",
		ping.By(func(*ringcore.Tx, int) (none, error) { return none{}, nil }),
		spray.By(func(tx *ringcore.Tx, m mailing) (none, error) {
			for range m.Count {
				tx.Fail(ping.Send(tx, m.To, 0))
			}
			return none{}, nil
		}))
	cfg := node.Config{Partitions: partitions, Replicas: 2, Services: []ringcore.Service{service}}
	testcluster.Simulate(t, 2, cfg, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		keys := make(map[ringcore.Partition]string)
		for i := 0; len(keys) < partitions; i++ {
			keys[n.Locate(ping.Bucket, fmt.Append(nil, i))] = fmt.Sprint(i)
		}
		delete(keys, n.Locate("", []byte("from"))) // a delivery there would carry some of the deletions
		for _, count := range []int{1, each} {     // after the first round, no greeting or election spreads the batches out
			release := holdAll(c)
			for _, key := range keys {
				_, err := spray.Do(t.Context(), n, "from", mailing{To: key, Count: count})
				c.Must(err)
			}
			time.Sleep(time.Second)
			release()
			time.Sleep(3 * time.Second) // AwaitIdle would have them deleted early
			if left := pending(t, n, "s"); len(left) > 0 {
				t.Fatalf("at least %d messages are left", len(left))
			}
		}
	})
}
