package placement

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

const largeValue = 900_000

// narrow runs a story in which a largeValue takes 6 s from one region to another. The leaders are not in the client's.
func narrow(t *testing.T, run func(ctx context.Context, c cluster, cl *client.Client)) {
	t.Helper()
	story(t, small, func(c cluster) {
		c.Fill(keys, "v")
		c.post("set", `{"leader_zones":["c"],"commit":true}`, 200)
		c.awaitLeads(leads{"n3": 8})
		c.spread(sim.ThreeRegions(far).Limited(largeValue / 6))
		ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
		defer cancel()
		run(ctx, c, c.Client(client.Config{Timeout: time.Minute}))
	})
}

func TestWatcherGetsALargeValueOverANarrowLink(t *testing.T) {
	narrow(t, func(ctx context.Context, c cluster, cl *client.Client) {
		ofClient, err := cl.Watch(ctx, "default", nil, "")
		c.Must(err)
		ofNode, err := c.Node(1).KV().Watch(ctx, "default", nil, "")
		c.Must(err)
		c.Must(cl.Put(ctx, "default", []byte("k"), make([]byte, largeValue), client.WriteOptions{}))
		for i, w := range []*client.Watcher{ofClient, ofNode} {
			if change, err := w.Next(ctx); err != nil || len(change.Value) != largeValue {
				c.t.Errorf("watcher %d got %d bytes: %v", i, len(change.Value), err)
			}
		}
	})
}

// The first attempt loses its primary lock while the value travels.
func TestSlowTransactionIsRepeatedOnlyOnce(t *testing.T) {
	narrow(t, func(ctx context.Context, c cluster, cl *client.Client) {
		r := c.Node(0).Parts().Meta.Ring()
		keyOf := make([][]byte, r.Q())
		for i := range keys {
			key := []byte(testcluster.Key(i))
			keyOf[r.Locate("default", key)] = key
		}
		before := c.ClientMachine().Sent().Bytes
		c.Must(cl.Transact(ctx, func(tx *client.Tx) error {
			tx.Put("default", keyOf[0], nil)
			tx.Put("default", keyOf[1], make([]byte, largeValue))
			return nil
		}))
		if copies := (c.ClientMachine().Sent().Bytes - before) / largeValue; copies > 2 {
			c.t.Errorf("the client has sent its value %d times", copies)
		}
	})
}

var (
	sendText   = typed.Command[string, bool]{Service: "texts", Name: "send"}
	addLength  = typed.Command[string, int]{Service: "texts", Name: "add"}
	getLongest = typed.Query[bool, string]{Service: "texts", Name: "longest"}

	texts = node.Config{Partitions: 8, Services: []ringcore.Service{typed.Service("texts",
		sendText.By(func(tx *ringcore.Tx, to string) (bool, error) {
			return true, addLength.Send(tx, to, strings.Repeat("v", largeValue))
		}),
		addLength.By(typed.Update(func(_ *ringcore.Tx, sum *int, text string) (int, error) {
			*sum += len(text)
			return *sum, nil
		})),
		getLongest.By(func(*ringcore.Tx, bool) (string, error) { return strings.Repeat("v", largeValue), nil }),
	)}}
)

// textAt returns a key of texts whose partition n owns.
func (c cluster) textAt(n *node.Node) string {
	r := n.Parts().Meta.Ring()
	for i := 0; ; i++ {
		call, err := addLength.Call(testcluster.Key(i), "")
		c.Must(err)
		if r.Replicas(r.Locate(call.Bucket, call.Key), 1)[0].Node == n.Info().ID {
			return testcluster.Key(i)
		}
	}
}

func TestLargeMessageCrossesANarrowLink(t *testing.T) {
	story(t, texts, func(c cluster) {
		ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Minute)
		defer cancel()
		from, to := c.textAt(c.Node(0)), c.textAt(c.Node(2))
		c.spread(sim.ThreeRegions(far).Limited(largeValue / 12))
		before := c.sent().Bytes
		_, err := sendText.Do(ctx, c.Node(0), from, to)
		c.Must(err)
		time.Sleep(time.Minute)
		sum, err := addLength.Do(ctx, c.Node(2), to, "")
		copies := (c.sent().Bytes - before) / largeValue
		if sum != largeValue || copies > 4 {
			c.t.Errorf("%d bytes have arrived, after %d copies were sent: %v", sum, copies, err)
		}
	})
}

// usedClient returns a client that has called texts at each node, and so knows their distances.
func (c cluster) usedClient(cfg client.Config) *client.Client {
	cl := c.Client(cfg)
	for _, n := range c.Nodes() {
		_, err := addLength.Do(c.t.Context(), typed.Client(cl), c.textAt(n), "")
		c.Must(err)
	}
	return cl
}

// The client reaches the leader only through other nodes, which can send nothing until they have the whole reply.
func TestRelayedQueryOfAServiceGetsAllOfItsTime(t *testing.T) {
	story(t, texts, func(c cluster) {
		key := c.textAt(c.Node(2))
		c.spread(sim.ThreeRegions(far).Limited(largeValue / 12))
		c.World().SetLink(c.ClientMachine(), c.Machine(c.Node(2)), sim.Link{Broken: true})
		cl := c.usedClient(client.Config{Timeout: 30 * time.Second})
		text, err := getLongest.Do(c.t.Context(), typed.Client(cl), key, true)
		if len(text) != largeValue {
			c.t.Errorf("got %d bytes: %v", len(text), err)
		}
	})
}

func TestFollowerGetsALargeReplyOverANarrowLink(t *testing.T) {
	story(t, texts, func(c cluster) {
		key := c.textAt(c.Node(2))
		c.spread(sim.ThreeRegions(far).Limited(largeValue / 12))
		for name, on := range map[string]typed.Caller{"node": c.Node(1), "client": typed.Client(c.Client(client.Config{}))} {
			ctx, cancel := context.WithTimeout(c.t.Context(), 90*time.Second)
			var text string
			var err error
			for text, err = range getLongest.Follow(ctx, on, key, true) {
				if err == nil {
					break
				}
			}
			cancel()
			if len(text) != largeValue {
				c.t.Errorf("the %s got %d bytes: %v", name, len(text), err)
			}
		}
	})
}
