package files

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	toolkit "github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const (
	partitions = 8
	exact      = testcluster.Bucket
	leaderless = "orders"
)

// site is a cluster, and what it has acknowledged.
type site struct {
	*testcluster.Cluster
	t       *testing.T
	id      string
	members []*node.Node // those that it began with; each stands for the node of its name
	away    []*node.Node // further members, which are stopped

	written  []key // each has its own name as its value
	nextKey  int
	doubtful int // so many of the first written keys may be gone, since the operator has accepted a loss
}

type key struct{ bucket, name string }

func config() node.Config {
	return node.Config{Partitions: partitions, Services: []toolkit.Service{testcluster.Service("register", 0, testcluster.Register{})}}
}

// story runs do with a new site.
func story(t *testing.T, nodes int, do func(s *site)) {
	t.Helper()
	testcluster.Simulate(t, nodes, config(), func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(time.Hour)
		do(newSite(t, c))
	})
}

// newSite gives a cluster records in an exact and in a leaderless bucket.
func newSite(t *testing.T, c *testcluster.Cluster) *site {
	s := &site{Cluster: c, t: t, id: c.Node(0).Parts().Meta.State().ClusterID, members: c.Nodes()}
	_, err := c.Node(0).Admin().SetBucket(t.Context(), leaderless, wire.BucketChange{Siblings: new(true)})
	c.Must(err)
	c.Settle()
	for range 3 {
		s.write()
	}
	return s
}

// one returns the only path below dir that matches pattern.
func one(t *testing.T, dir, pattern string) string {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dir, pattern)) // fails only on a bad pattern
	if len(paths) != 1 {
		t.Fatalf("%s matches %q", pattern, paths)
	}
	return paths[0]
}

// write tries 16 new keys, and returns how many were acknowledged.
func (s *site) write() (acknowledged int) {
	nodes := s.Nodes()
	if len(nodes) == 0 {
		return 0
	}
	first := s.nextKey
	s.nextKey += 16
	keys := make([]*key, 16)
	testcluster.ForEach(s.t, len(keys), func(i int) error {
		k := key{[]string{exact, leaderless}[i%2], testcluster.Key(first + i)}
		if nodes[i%len(nodes)].KV().Put(s.t.Context(), k.bucket, []byte(k.name), []byte(k.name), kv.Options{}) == nil {
			keys[i] = &k
		}
		return nil
	})
	for _, k := range keys {
		if k != nil {
			s.written = append(s.written, *k)
			acknowledged++
		}
	}
	return acknowledged
}

// awaitWrites writes until 16 keys in a row are acknowledged.
func (s *site) awaitWrites() {
	s.t.Helper()
	testcluster.Eventually(s.t, "writes are taken", func() error { return need(s.write() == 16) })
}

// read reads all acknowledged keys, each through one of the running nodes. It fails the test for a wrong answer, and returns
// one of the errors.
func (s *site) read() error {
	s.t.Helper()
	nodes := s.Nodes()
	if len(nodes) == 0 {
		return errors.New("no node runs")
	}
	errs := make([]error, len(s.written))
	testcluster.ForEach(s.t, len(s.written), func(i int) error {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		k, n := s.written[i], nodes[i/2%len(nodes)]
		obj, err := n.KV().Get(ctx, k.bucket, []byte(k.name), kv.Options{})
		if errors.Is(err, kv.ErrNotFound) && i < s.doubtful {
			return nil
		}
		if errors.Is(err, kv.ErrNotFound) || err == nil && string(obj.Value) != k.name {
			return fmt.Errorf("a wrong answer for %v at %s: %q, error %v", k, n.Name(), obj.Value, err)
		}
		errs[i] = err
		return nil
	})
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return errs[i]
	}
	return nil
}

func (s *site) status(n *node.Node) admin.StatusView {
	s.t.Helper()
	status, err := n.Admin().Status(s.t.Context())
	s.Must(err)
	return status
}

// startAll starts the members that are stopped, without waiting for any.
func (s *site) startAll() {
	s.t.Helper()
	for _, n := range s.members {
		if s.Named(n.Name()) == nil {
			_, err := s.TryRestart(n)
			s.Must(err)
		}
	}
}

// changeMetadata commits a change through n, and returns once all running nodes have the same metadata.
func (s *site) changeMetadata(n *node.Node) {
	s.t.Helper()
	s.nextKey++
	testcluster.Eventually(s.t, "a change of the metadata", func() error {
		_, err := n.Admin().SetBucket(s.t.Context(), fmt.Sprint("new", s.nextKey), wire.BucketChange{Siblings: new(true)})
		return err
	})
	testcluster.Eventually(s.t, "all nodes have one epoch", s.sameMetadata)
}

// sameMetadata fails the test if two nodes differ at one epoch, and returns an error if they have different epochs.
func (s *site) sameMetadata() (err error) {
	s.t.Helper()
	first := s.Node(0).Parts().Meta.State()
	want, _ := first.Encode()
	for _, n := range s.Nodes() {
		if n.Parts() == nil {
			return fmt.Errorf("%s is changing its generation", n.Name())
		}
		st := n.Parts().Meta.State()
		got, _ := st.Encode()
		if _, known := st.Buckets[leaderless]; !known || st.Epoch == first.Epoch && !bytes.Equal(got, want) {
			s.t.Fatalf("the metadata has two histories: %s has\n%s\nand %s has\n%s", n.Name(), got, s.Node(0).Name(), want)
		}
		if st.Epoch != first.Epoch {
			err = fmt.Errorf("the epochs %d and %d", st.Epoch, first.Epoch)
		}
	}
	return err
}

// wantHealed waits until the cluster is healthy, and checks its records and its metadata.
func (s *site) wantHealed() {
	s.t.Helper()
	s.AwaitHealthy()
	s.Must(s.read())
	s.changeMetadata(s.Node(0))
	if n := s.write(); n < 16 {
		s.t.Fatalf("only %d of 16 writes were acknowledged", n)
	}
}

// wantCounted checks that the last member votes and holds records again: the cluster does without the first.
func (s *site) wantCounted() {
	s.t.Helper()
	first, last := s.members[0], s.Named(s.members[len(s.members)-1].Name())
	s.AwaitStatus(last, "no node is needed", func(v *admin.StatusView) bool { return len(v.Needed) == 0 && v.Healthy })
	time.Sleep(5 * time.Second) // raft's leader promotes a node that has caught up
	s.Crash(first)
	s.changeMetadata(last)
	testcluster.Eventually(s.t, "all keys are read", s.read)
}

// wantOwnCopy checks that n itself holds all acknowledged keys.
func (s *site) wantOwnCopy(n *node.Node) {
	s.t.Helper()
	for _, k := range s.written {
		x, err := n.Admin().Explain(s.t.Context(), k.bucket, []byte(k.name))
		s.Must(err)
		if !slices.ContainsFunc(x.Copies, func(c admin.CopyView) bool { return c.Node == n.Name() && c.Found }) {
			s.t.Fatalf("%s lacks %v: %+v", n.Name(), k, x.Copies)
		}
	}
}
