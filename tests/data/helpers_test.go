package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/storage"
)

type cluster = testcluster.Cluster

// simulate runs a story in parallel with the others. Partitions defaults to 8.
func simulate(t *testing.T, nodes int, cfg node.Config, story func(*testing.T, *cluster)) {
	t.Helper()
	t.Parallel()
	cfg.Partitions = cmp.Or(cfg.Partitions, 8)
	testcluster.Simulate(t, nodes, cfg, story)
}

// subStory is simulate in a subtest.
func subStory(t *testing.T, name string, nodes int, cfg node.Config, story func(*testing.T, *cluster)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { simulate(t, nodes, cfg, story) })
}

func three(c *cluster) (n1, n2, n3 *node.Node) { return c.Named("n1"), c.Named("n2"), c.Named("n3") }

func noError(t testing.TB, err error) {
	t.Helper()
	wantErr(t, err, nil)
}

func wantErr(t testing.TB, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("error %v, want %v", got, want)
	}
}

// await waits until ok returns true. Its other result is what a failure prints.
func await(t testing.TB, what string, ok func() (state any, done bool)) {
	t.Helper()
	testcluster.Eventually(t, what, func() error {
		if state, done := ok(); !done {
			return fmt.Errorf("%+v", state)
		}
		return nil
	})
}

func put(t *testing.T, n *node.Node, bucket, key, value string, o kv.Options) {
	t.Helper()
	noError(t, n.KV().Put(t.Context(), bucket, []byte(key), []byte(value), o))
}

// values returns the sorted siblings of a key; none if it is not found.
func values(ctx context.Context, n *node.Node, bucket, key string, o kv.Options) (all []string, _ error) {
	obj, err := n.KV().Get(ctx, bucket, []byte(key), o)
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	case len(obj.Siblings) == 0:
		return []string{string(obj.Value)}, nil
	}
	for _, s := range obj.Siblings {
		all = append(all, string(s.Value))
	}
	slices.Sort(all)
	return all, nil
}

// hasValues returns an error unless n shows just these values.
func hasValues(ctx context.Context, n *node.Node, bucket, key string, o kv.Options, want ...string) error {
	got, err := values(ctx, n, bucket, key, o)
	if err == nil && !slices.Equal(got, want) {
		err = fmt.Errorf("%s shows %q of %s, want %q", n.Name(), got, key, want)
	}
	return err
}

func wantValues(t *testing.T, n *node.Node, bucket, key string, want ...string) {
	t.Helper()
	noError(t, hasValues(t.Context(), n, bucket, key, kv.Options{}, want...))
}

// ownCopy makes a node read its own replica only.
var ownCopy = kv.Options{R: 1}

// wantOwnCopies checks n's replicas of what Fill wrote.
func wantOwnCopies(t *testing.T, n *node.Node, keys int, value string) {
	t.Helper()
	testcluster.ForEach(t, keys, func(i int) error {
		return hasValues(t.Context(), n, "default", testcluster.Key(i), ownCopy, fmt.Sprint(value, i))
	})
}

// keyIn returns the first number that lies in partition p as a key of bucket.
func keyIn(n *node.Node, bucket string, p ring.Partition) []byte {
	for i := 0; ; i++ {
		if key := fmt.Append(nil, i); n.Locate(bucket, key) == p {
			return key
		}
	}
}

// replicas returns the running nodes that hold partition p, its owner first.
func replicas(c *cluster, p ring.Partition) (nodes []*node.Node) {
	st := c.Node(0).Parts().Meta
	for _, r := range st.Ring().Assignments[p].Replicas {
		nodes = append(nodes, c.Named(st.State().NameOf(r.Node)))
	}
	return nodes
}

func setBucket(t *testing.T, n *node.Node, bucket string, change wire.BucketChange) {
	t.Helper()
	_, err := n.Admin().SetBucket(t.Context(), bucket, change)
	noError(t, err)
}

func exact(on bool) wire.BucketChange    { return wire.BucketChange{Exact: new(wire.SwitchOf(on))} }
func siblings(on bool) wire.BucketChange { return wire.BucketChange{Siblings: &on} }

// beginConversion is setBucket without its check of the members, and without its wait for the conversion.
func beginConversion(t *testing.T, n *node.Node, bucket string, toExact bool) {
	t.Helper()
	noError(t, n.Parts().Meta.Propose(t.Context(), metadata.Bucket(bucket, exact(toExact))))
}

func awaitConverted(t *testing.T, c *cluster) {
	t.Helper()
	for _, n := range c.Nodes() {
		await(t, "conversions end", func() (any, bool) {
			pending := n.Parts().Meta.Ring().Policy.Pending
			return pending, len(pending) == 0
		})
	}
}

func groupCounts(n *node.Node) host.GroupCounts {
	_, counts := n.Parts().Vnodes.Groups()
	return counts
}

// records counts what the nodes store of a service, with tombstones.
func records(service string, nodes ...*node.Node) (sum int) {
	for _, n := range nodes {
		for _, size := range n.Parts().Vnodes.Sizes()[service] {
			sum += int(size.Records)
		}
	}
	return sum
}

func metric(n *node.Node, name string) int {
	all := n.Admin().Metrics()
	return int(all[slices.IndexFunc(all, func(m admin.Metric) bool { return m.Name == name })].Value)
}

// service returns the configuration of one service "s", whose partitions share v.
func service(n int, v vnodes.Vnode) []vnodes.Service {
	return []vnodes.Service{testcluster.Service("s", n, v)}
}

// dispatch runs r on n's replica of partition p only. The result waits for its success.
func dispatch(t *testing.T, n *node.Node, service string, p ring.Partition, r *wire.Request) (wait func()) {
	reply, g := make(chan wire.Code, 1), n.Parts().Meta.Ring()
	r.Service, r.Partition, r.Gen, r.Epoch = wire.ServiceID(service), uint16(p), uint64(g.Gen(p)), uint64(g.Epoch)
	r.Replier = wire.ReplyFunc(func(code wire.Code, _ uint64, _ []byte) { reply <- code })
	go n.Parts().Vnodes.Dispatch(r) // it may run the request itself
	return func() {
		t.Helper()
		if code := <-reply; code != wire.OK {
			t.Fatalf("request to the replica on %s: %v", n.Name(), code)
		}
	}
}

// plantNewest gives one replica a record that is newer than all, as a coordinator does that then dies.
func plantNewest(t *testing.T, n *node.Node, service string, p ring.Partition, key, value []byte) {
	t.Helper()
	stamp := vnodes.Stamp{Time: uint64(time.Now().Add(10*time.Millisecond).UnixMilli()) << 16, Node: 1, ID: 1}
	effect := storage.AppendWrites(nil, []storage.Write{{Key: key, Record: vnodes.Record{Stamp: stamp, Value: value}}})
	dispatch(t, n, service, p, &wire.Request{Op: wire.OpEffect, Effect: effect})()
}

// backUp saves a partition of kv. The result restores it into any cluster.
func backUp(t *testing.T, n *node.Node, p ring.Partition) (restore func(to *node.Node) error) {
	t.Helper()
	var items []wire.Item
	partitions := len(n.Parts().Meta.Ring().Assignments)
	noError(t, n.Admin().Fold(t.Context(), codec.Service, int(p), nil, func([]byte) error { return nil }, func(it *wire.Item) error {
		items = append(items, wire.Item{Key: slices.Clone(it.Key), Stamp: it.Stamp, Value: slices.Clone(it.Value)})
		return nil
	}))
	return func(to *node.Node) error {
		_, err := to.Admin().Restore(t.Context(), codec.Service, int(p), partitions, func() (it wire.Item, _ error) {
			if len(items) == 0 {
				return it, io.EOF
			}
			it, items = items[0], items[1:]
			return it, nil
		})
		return err
	}
}

// keepCalling starts callers that each call round with i = 1, 2 and so on, with a mean pause between rounds, until
// the story ends. Any error fails the test. The result waits until each caller has had two more rounds.
func keepCalling(t *testing.T, callers int, pause time.Duration, round func(ctx context.Context, caller, i int) error) (advance func()) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	done := make([]atomic.Int64, callers)
	for caller := range callers {
		running.Go(func() {
			for i := 1; t.Context().Err() == nil; i++ {
				if err := round(context.WithoutCancel(t.Context()), caller, i); err != nil {
					t.Errorf("caller %d, round %d: %v", caller, i, err)
					return
				}
				done[caller].Add(1)
				time.Sleep(testenv.Below(t, 2*pause))
			}
		})
	}
	return func() {
		t.Helper()
		goals := make([]int64, callers)
		for caller := range goals {
			goals[caller] = done[caller].Load() + 2
		}
		for caller, goal := range goals {
			await(t, "callers advance", func() (any, bool) { return caller, t.Failed() || done[caller].Load() >= goal })
		}
		if t.Failed() {
			t.FailNow()
		}
	}
}

// sequence is a plain vnode that counts the commands for each key. The command "delete" deletes the count.
type sequence struct{}

func (s sequence) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	if string(cmd) == "delete" {
		tx.Delete(tx.Key())
		return nil, nil
	}
	have, _ := s.Query(tx, nil)
	n, _ := strconv.Atoi(string(have))
	tx.Put(tx.Key(), fmt.Append(nil, n+1))
	return nil, nil
}

func (sequence) Query(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	r, _ := tx.Record(tx.Key())
	return slices.Clone(r.Value), nil
}
