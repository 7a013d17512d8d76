package failures

import (
	"bytes"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const electionsWon = "exact_elections_total"

// apart runs a story on three nodes in their own zones, whose partitions have leaders. keys has one of each partition.
func apart(t *testing.T, g sim.Geography, story func(t *testing.T, c *testcluster.Cluster, keys []string), opts ...testcluster.Option) {
	testcluster.Simulate(t, 0, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		c.SetGeography(g)
		for _, zone := range []string{"a", "b", "c"} {
			c.Join(func(s *testcluster.Spec) { s.Zone = zone })
		}
		c.Settle()
		setBucket(t, c.Node(0), "quorum", wire.BucketChange{Exact: new(wire.SwitchOff)})
		c.Settle()
		keys := keyOfEachPartition(t, c.Node(0), bucket)
		for _, key := range keys {
			c.Put(key, "0")
		}
		time.Sleep(6 * time.Second)
		story(t, c, keys)
	}, opts...)
}

func bytesSent(c *testcluster.Cluster) int {
	sent := c.ClientMachine().Sent().Bytes
	for _, n := range c.Nodes() {
		sent += c.Machine(n).Sent().Bytes
	}
	return sent
}

// passValues writes and reads values one at a time. Each may cross each link once, and no leader may change.
func passValues(t *testing.T, g sim.Geography, bucket string, size int, timeout time.Duration) {
	apart(t, g, func(t *testing.T, c *testcluster.Cluster, keys []string) {
		cl := c.Client(client.Config{Timeout: timeout})
		elections := totalOf(t, c, electionsWon)
		value := bytes.Repeat([]byte("v"), size)
		wantCopies := func(what string, most float64, call func()) {
			before := bytesSent(c)
			call()
			time.Sleep(2 * time.Second)
			if copies := float64(bytesSent(c)-before) / float64(size); copies > most+0.5 {
				t.Errorf("a %s has sent its value %.1f times, want at most %v", what, copies, most)
			}
		}
		for _, key := range keys[:4] {
			wantCopies("put", 4, func() { c.Must(cl.Put(t.Context(), bucket, []byte(key), value, client.WriteOptions{})) })
			wantCopies("get", 2, func() {
				got, err := cl.Get(t.Context(), bucket, []byte(key), client.ReadOptions{})
				if err != nil || !bytes.Equal(got.Value, value) {
					t.Fatalf("got %d bytes, %v", len(got.Value), err)
				}
			})
		}
		if n := totalOf(t, c, electionsWon) - elections; n > 0 {
			t.Errorf("%d elections", n)
		}
	})
}

// At 6 Mbit/s a megabyte takes about as long as TCP's slow start needs for it on a wider link.
func TestLargeValuesCrossRegions(t *testing.T) {
	for _, bucket := range []string{bucket, "quorum"} {
		t.Run(bucket, func(t *testing.T) {
			passValues(t, sim.ThreeRegions(150*time.Millisecond).Limited(6*sim.Mbit), bucket, 1e6, 5*time.Second)
		})
	}
}

// The client's own links are narrow, and a reply takes more than a third of its time.
func TestLongReplyIsNotAskedForAgain(t *testing.T) {
	apart(t, sim.OneRoom, func(t *testing.T, c *testcluster.Cluster, keys []string) {
		cl := c.Client(client.Config{})
		for _, n := range c.Nodes() {
			c.World().SetLink(c.Machine(n), c.ClientMachine(), sim.Link{Bandwidth: 2 * sim.Mbit})
		}
		for _, bucket := range []string{bucket, "quorum"} {
			for _, key := range keys { // connects to all
				c.Must(cl.Put(t.Context(), bucket, []byte(key), nil, client.WriteOptions{}))
			}
			c.Must(cl.Put(t.Context(), bucket, []byte("k"), make([]byte, 1e6), client.WriteOptions{}))
			time.Sleep(time.Second)
			before := bytesSent(c)
			_, err := cl.Get(t.Context(), bucket, []byte("k"), client.ReadOptions{})
			if sent := bytesSent(c) - before; err != nil || sent > 1.5e6 {
				t.Errorf("bucket %s: %d bytes were sent: %v", bucket, sent, err)
			}
		}
	})
}

func TestValueOutlastsEveryFixedWait(t *testing.T) {
	passValues(t, sim.ThreeRegions(300*time.Millisecond).Limited(sim.Mbit), bucket, 1e6, 25*time.Second)
}

func TestLargestValuesCrossRegions(t *testing.T) {
	testenv.Slow(t)
	passValues(t, sim.ThreeRegions(150*time.Millisecond).Limited(10*sim.Mbit), bucket, 8<<20, 20*time.Second)
}

// The near leaders write twice as much as the links to the far node carry.
func TestCongestedNodeWinsNoElection(t *testing.T) {
	for _, drained := range []bool{true, false} {
		t.Run(fmt.Sprint("drained=", drained), func(t *testing.T) {
			apart(t, sim.TwoNearOneFar(150*time.Millisecond).Limited(sim.Mbit), func(t *testing.T, c *testcluster.Cluster, keys []string) {
				far := c.Node(2)
				if drained {
					c.Must(far.Admin().Drain(t.Context(), true))
				}
				var nearKeys, farKeys []string
				for _, key := range keys {
					if c.Leader(key) == far {
						farKeys = append(farKeys, key)
					} else {
						nearKeys = append(nearKeys, key)
					}
				}
				elections := totalOf(t, c, electionsWon)
				var puts sync.WaitGroup
				put := func(key string, size int, within time.Duration) {
					began := time.Now()
					err := c.Node(0).KV().Put(t.Context(), bucket, []byte(key), make([]byte, size), kv.Options{})
					if took := time.Since(began); err != nil || took > within {
						t.Errorf("a put of %d bytes took %v: %v", size, took, err)
					}
				}
				for i := range 100 {
					puts.Go(func() { put(nearKeys[i/8%len(nearKeys)], 50e3, 100*time.Millisecond) })
					if len(farKeys) > 0 {
						puts.Go(func() { put(farKeys[0], 10, 4*time.Second) })
					}
					time.Sleep(100 * time.Millisecond)
				}
				puts.Wait()
				time.Sleep(30 * time.Second)
				if n := totalOf(t, c, electionsWon) - elections; n > 0 {
					t.Errorf("%d elections", n)
				}
				c.Kill(c.Node(1)) // the majority now needs the far node to have caught up
				for _, key := range keys {
					c.Put(key, "1")
				}
			})
		})
	}
}

func TestDrainedNodeWinsNoFailover(t *testing.T) {
	apart(t, sim.TwoNearOneFar(150*time.Millisecond), func(t *testing.T, c *testcluster.Cluster, keys []string) {
		far := c.Node(2)
		c.Must(far.Admin().Drain(t.Context(), true))
		time.Sleep(time.Second)
		elections := metric(t, far, electionsWon)
		c.Kill(c.Node(1))
		for _, key := range keys {
			c.PutAt(far, key, "1")
		}
		if n := metric(t, far, electionsWon) - elections; n > 0 {
			t.Errorf("it has won %d elections", n)
		}
	})
}

// Replicas that have just restarted are reluctant to lead, but less so than one that drains.
func TestDrainedNodeDoesNotLeadForRestartedOnes(t *testing.T) {
	apart(t, sim.ThreeRegions(2*time.Millisecond), func(t *testing.T, c *testcluster.Cluster, keys []string) {
		drained := c.Node(0)
		for _, key := range keys {
			c.PutAt(drained, key, "1")
		}
		c.Must(drained.Admin().Drain(t.Context(), true))
		time.Sleep(time.Second)
		elections := metric(t, drained, electionsWon)
		others := c.Others(drained)
		for _, n := range others {
			c.Kill(n)
		}
		for _, n := range others {
			c.Restart(n)
		}
		for range 40 {
			for _, key := range keys {
				c.WantGet(key, "1", drained)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if n := metric(t, drained, electionsWon) - elections; n > 0 {
			t.Errorf("it has won %d elections", n)
		}
	})
}

// A node hands over, restarts, gets its partitions back and dies, all with TLS.
func TestFarNodeRejoins(t *testing.T) {
	for _, g := range []sim.Geography{sim.TwoNearOneFar(340 * time.Millisecond), sim.ThreeRegions(400 * time.Millisecond)} {
		t.Run(g.String(), func(t *testing.T) {
			apart(t, g, func(t *testing.T, c *testcluster.Cluster, keys []string) {
				far := c.Restart(c.Node(2))
				c.AwaitHealthy()
				cl := c.Client(client.Config{Addrs: []string{far.Info().Addr}})
				putAll := func() {
					testcluster.ForEach(t, len(keys), func(i int) error {
						return cl.Put(t.Context(), bucket, []byte(keys[i]), []byte("1"), client.WriteOptions{})
					})
				}
				putAll()
				awaitMetric(t, far, electionsWon, 2)
				c.Kill(far)
				putAll()
			}, testcluster.Secure)
		})
	}
}
