package failures

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// Raft's leader, or another node, loses its input, its output or one direction of a link. The majority serves
// every key within the bound, after at most two elections, and can change the ring. Status names the broken link.
func TestOneWayLinks(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	for a := range 2 {
		b, c := (a+1)%3, (a+2)%3
		for name, x := range map[string]oneWayLink{
			fmt.Sprintf("input of n%d", a+1):    {[][2]int{{b, a}, {c, a}}, []int{a}},
			fmt.Sprintf("output of n%d", a+1):   {[][2]int{{a, b}, {a, c}}, []int{a}},
			fmt.Sprintf("n%d to n%d", a+1, b+1): {[][2]int{{a, b}}, nil},
			fmt.Sprintf("n%d to n%d", a+1, c+1): {[][2]int{{a, c}}, nil},
		} {
			t.Run(name, func(t *testing.T) { testcluster.Simulate(t, 3, node.Config{Partitions: 8}, x.story) })
		}
	}
}

// oneWayLink has nodes by their index.
type oneWayLink struct {
	links    [][2]int // the first node cannot connect to the second
	minority []int
}

func (x oneWayLink) story(t *testing.T, c *testcluster.Cluster) {
	const hold = 8 * time.Second
	var minority []*node.Node
	for _, i := range x.minority {
		minority = append(minority, c.Node(i))
	}
	majority := c.Others(minority...)
	setBucket(t, majority[0], "leaderless", wire.BucketChange{Exact: new(wire.SwitchOff)})
	load := startLoad(t, c, 300*time.Millisecond, workload.SwitchingTransactions)
	keepLeases(t, c.Node(x.links[0][1]))
	writeAll(t, majority)
	c.AwaitStatus(majority[0], "the first replicas lead", func(s *admin.StatusView) bool {
		return s.Healthy && !slices.ContainsFunc(s.Leaders, func(l admin.LeaderView) bool { return l.FailedOver > 0 })
	})

	before, over := terms(t, majority[0]), time.After(hold)
	var reasons []string
	for _, l := range x.links {
		c.CutOneWay(c.Node(l[0]), c.Node(l[1]))
		reasons = append(reasons, fmt.Sprintf("n%d cannot connect to n%d", l[0]+1, l[1]+1))
	}
	writeAll(t, majority)
	for _, n := range c.Nodes() {
		c.AwaitStatus(n, "it names the broken link", func(s *admin.StatusView) bool {
			return testcluster.Mentions(s.Reasons, reasons...) == nil && strings.Count(fmt.Sprint(s.Reasons), "cannot connect to") == len(reasons)
		})
	}
	for _, n := range majority {
		testcluster.Eventually(t, "the ring changes through "+n.Name(), func() error {
			_, err := n.Admin().Change(t.Context(), admin.ChangeRequest{Kind: "set", Node: "n1", Weight: new(2)})
			return err
		})
		c.Must(n.Admin().ClearPlan(t.Context()))
	}
	<-over
	wantFewElections(t, majority[0], before)
	c.Heal()
	c.Settle()
	wantServed(t, load.Since(0, workload.NotAt(minority...)), failoverBound)
	load.Check()
}

// Requests are so rare that leases run out between them. The two ends of a one-way link do not alternate as leader.
func TestLeadersSettleBehindAOneWayLink(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		writeAll(t, c.Nodes()[:1])
		keys, before := keyOfEachPartition(t, c.Node(0), bucket), terms(t, c.Node(2))
		c.CutOneWay(c.Node(0), c.Node(1))
		testcluster.ForEach(t, len(keys), func(p int) (err error) {
			for i := 0; i < 30 && err == nil; i++ {
				err = c.Node(testenv.Rand(t).IntN(3)).KV().Put(t.Context(), bucket, []byte(keys[p]), []byte("v"), kv.Options{})
				time.Sleep(testenv.Below(t, 1200*time.Millisecond))
			}
			return err
		})
		wantFewElections(t, c.Node(2), before)
	})
}

// keepLeases reads each partition through n, so that it renews its leases, and lists them, for which it dials.
// The reads may fail, since n may be in the minority.
func keepLeases(t *testing.T, n *node.Node) {
	for _, key := range keyOfEachPartition(t, n, bucket) {
		repeat(t, 400*time.Millisecond, func(int) error {
			_, _ = n.KV().Get(t.Context(), bucket, []byte(key), kv.Options{})
			return nil
		})
	}
	repeat(t, time.Second, func(int) error {
		_, _ = n.KV().Keys(t.Context(), bucket, kv.Options{}, func(*kv.Entry) error { return nil })
		return nil
	})
}

// writeAll writes to each partition of an exact and a quorum bucket, through each of the nodes, within the bound.
func writeAll(t *testing.T, through []*node.Node) {
	t.Helper()
	for _, n := range through {
		for _, b := range []string{bucket, "leaderless"} {
			keys, began := keyOfEachPartition(t, n, b), time.Now()
			testcluster.ForEach(t, len(keys), func(p int) error { return n.KV().Put(t.Context(), b, []byte(keys[p]), []byte("v"), kv.Options{}) })
			if took := time.Since(began); took > failoverBound {
				t.Errorf("writes to %s through %s took %v", b, n.Name(), took)
			}
		}
	}
}

func wantFewElections(t *testing.T, n *node.Node, termsBefore map[int]uint64) {
	t.Helper()
	for p, term := range terms(t, n) {
		if term > termsBefore[p]+2 {
			t.Errorf("partition %d has had %d elections", p, term-termsBefore[p])
		}
	}
}

// terms returns each partition's highest term, as far as n can ask. Each election raises it.
func terms(t *testing.T, n *node.Node) map[int]uint64 {
	view, err := n.Admin().Vnodes(t.Context(), admin.VnodesQuery{})
	must(t, err)
	terms := map[int]uint64{}
	for _, v := range view.Vnodes {
		if v.Consensus != nil {
			terms[v.Partition] = max(terms[v.Partition], v.Consensus.Term)
		}
	}
	return terms
}

// The followers of an idle partition do not learn that their leader has stepped down.
func TestFormerLeaderBehindAOneWayLink(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		c.Put("k", "1")
		former := c.Leader("k")
		time.Sleep(time.Second)
		c.Isolate(former)
		time.Sleep(5 * time.Second)
		c.Heal()
		time.Sleep(5 * time.Second)
		for _, n := range c.Others(former) {
			c.CutOneWay(n, former)
		}
		time.Sleep(5 * time.Second)
		began := time.Now()
		if c.WantGet("k", "1", c.Others(former)...); time.Since(began) > time.Second {
			t.Errorf("the reads took %v", time.Since(began))
		}
	})
}
