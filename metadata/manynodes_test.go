package metadata

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// counts is what the nodes of a cluster have sent each other.
type counts struct{ messages, bytes atomic.Int64 }

// countedConn counts what is written on one of raft's connections.
type countedConn struct {
	net.Conn
	n *counts
}

func (c countedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.n.messages.Add(1)
	c.n.bytes.Add(int64(n))
	return n, err
}

// perNode is messages and bytes for each node.
type perNode struct{ messages, bytes float64 }

// during measures what f costs each node.
func (c *cluster) during(f func()) perNode {
	m, b, n := c.sent.messages.Load(), c.sent.bytes.Load(), float64(len(c.all()))
	f()
	return perNode{float64(c.sent.messages.Load()-m) / n, float64(c.sent.bytes.Load()-b) / n}
}

// joinAll has nodes admitted at once, each through another one.
func (c *cluster) joinAll(names []string) {
	var wg sync.WaitGroup
	through := c.all()
	for i, name := range names {
		wg.Go(func() { c.join(name, through[i%len(through)]) })
	}
	wg.Wait()
}

// everywhere is how long it takes until all nodes know a change that node n proposes.
func (c *cluster) everywhere(n *node, cmd Command) time.Duration {
	c.t.Helper()
	begun := time.Now()
	if err := n.store.Propose(c.t.Context(), cmd); err != nil {
		c.t.Fatal(err)
	}
	epoch := n.store.State().Epoch
	for _, x := range c.all() {
		if err := x.store.WaitEpoch(c.t.Context(), epoch); err != nil {
			c.t.Fatal(err)
		}
	}
	return time.Since(begun)
}

// gens counts the changes that the lists of a ring have gone through.
func gens(s *State) (sum int) {
	for p := range s.Ring.Assignments {
		sum += int(s.Ring.Assignments[p].Gen)
	}
	return sum
}

// ringSpread is how long it takes from the first node that knows a list of the ring to the last one, for
// every list that changes while f runs; ascending. All nodes know the same ring when f begins, and it is at rest when f ends.
func (c *cluster) ringSpread(f func()) (all []time.Duration) {
	c.t.Helper()
	nodes := c.all()
	before := gens(nodes[0].store.State())
	seen := make([][]time.Time, len(nodes)) // by change
	ctx, stop := context.WithCancel(c.t.Context())
	defer stop()
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			for {
				changed, over := n.store.Changed(), ctx.Err() != nil
				for range gens(n.store.State()) - before - len(seen[i]) {
					seen[i] = append(seen[i], time.Now())
				}
				if over {
					return
				}
				select {
				case <-changed:
				case <-ctx.Done():
				}
			}
		})
	}
	f()
	epoch := c.leader().store.State().Epoch
	for _, n := range nodes {
		if err := n.store.WaitEpoch(c.t.Context(), epoch); err != nil {
			c.t.Fatal(err)
		}
	}
	stop()
	wg.Wait()
	for i := range seen[0] {
		first, last := seen[0][i], seen[0][i]
		for _, times := range seen {
			if times[i].Before(first) {
				first = times[i]
			}
			if times[i].After(last) {
				last = times[i]
			}
		}
		all = append(all, last.Sub(first))
	}
	slices.Sort(all)
	return all
}

// TestManyNodes: clusters of 7 and 14 nodes (make soak NAME=nodes: 10, 25 and 50) have five voters at most, see a change
// everywhere within a second, be it of the ring, let nodes join and leave in 15 s, and cost each node the same
// whatever their number: nothing grows with its square.
func TestManyNodes(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	const changes, changeBound = 9, 15 * time.Second
	idle, change := make(map[int]perNode), make(map[int]perNode)
	sizes := []int{7, 14} // 50 take too long for every run
	if testenv.Soaking() {
		sizes = []int{10, 25, 50}
	}
	for _, size := range sizes {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			simulate(t, func(t *testing.T, c *cluster) {
				first := c.birth("n1", 64)
				c.leader()
				var names []string
				for i := 2; i <= size; i++ {
					names = append(names, fmt.Sprint("n", i))
				}
				begun := time.Now()
				c.joinAll(names[:4])
				c.joinAll(names[4:])
				last := c.find(nodeID(names[len(names)-1]))
				st := last.settled(size, 5)
				t.Logf("%d nodes settled after %v, epoch %d", size, time.Since(begun), st.Epoch)
				for id, share := range ring.Shares(st.Ring) {
					if fair := 192 / size; share.Slots < fair-1 || share.Slots > fair+2 {
						t.Errorf("%s holds %d of 192 slots", id, share.Slots)
					}
				}
				time.Sleep(time.Second)
				idle[size] = c.during(func() { time.Sleep(time.Second) })
				var seen []time.Duration
				var messages, bytes []float64
				for i := range changes {
					cost := c.during(func() {
						siblings := i%2 == 0
						seen = append(seen, c.everywhere(c.all()[i%size], Bucket("b", wire.BucketChange{Siblings: &siblings})))
					})
					messages, bytes = append(messages, cost.messages), append(bytes, cost.bytes)
				}
				slices.Sort(seen)
				slices.Sort(messages)
				slices.Sort(bytes)
				change[size] = perNode{messages[changes/2], bytes[changes/2]} // one that takes long has what an idle cluster says besides
				t.Logf("a change is everywhere after %v (median), %v at most; each node: idle %.0f messages and %.0f bytes a second, "+
					"%.1f messages and %.0f bytes a change", seen[changes/2], seen[changes-1], idle[size].messages, idle[size].bytes, change[size].messages, change[size].bytes)
				if seen[changes/2] > time.Second {
					t.Errorf("a change is everywhere only after %v", seen)
				}
				var joined, left time.Duration
				spread := c.ringSpread(func() {
					begun = time.Now()
					c.join("late", last)
					first.settled(size+1, 5)
					joined, begun = time.Since(begun), time.Now()
					first.propose(Leave(nodeID("late")))
					first.status(nodeID("late"), StatusLeft)
					first.settled(size, 5)
					left = time.Since(begun)
				})
				t.Logf("another has joined after %v, and left after %v; each of %d new lists is everywhere after %v (median), %v at most",
					joined, left, len(spread), spread[len(spread)/2], spread[len(spread)-1])
				if spread[len(spread)/2] > time.Second {
					t.Errorf("a new list of the ring is everywhere only after %v", spread)
				}
				if max(joined, left) > changeBound {
					t.Errorf("a join took %v and a leave %v, want %v at most", joined, left, changeBound)
				}
			})
		})
	}
	for _, size := range sizes[1:] {
		for what, x := range map[string][2]float64{
			"idle messages":     {idle[size].messages, idle[sizes[0]].messages},
			"idle bytes":        {idle[size].bytes, idle[sizes[0]].bytes},
			"messages a change": {change[size].messages, change[sizes[0]].messages},
			"bytes a change":    {change[size].bytes, change[sizes[0]].bytes},
		} {
			if x[0] > 1.5*x[1] {
				t.Errorf("%s of each node: %.0f with %d nodes, %.0f with %d", what, x[0], size, x[1], sizes[0])
			}
		}
	}
}
