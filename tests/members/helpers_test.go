package members

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// story runs f on n simulated nodes, beside other tests. Partitions defaults to 8.
func story(t *testing.T, n int, cfg node.Config, f func(*testing.T, *testcluster.Cluster), opts ...testcluster.Option) {
	t.Helper()
	t.Parallel()
	cfg.Partitions = cmp.Or(cfg.Partitions, 8)
	testcluster.Simulate(t, n, cfg, f, opts...)
}

// seed is the option for a node that is given only the address of n.
func seed(n *node.Node) testcluster.Option {
	return func(s *testcluster.Spec) { s.Join = []string{n.Info().Addr} }
}

func failpoint(f func(wire.Failpoint)) testcluster.Option {
	return func(s *testcluster.Spec) { s.Failpoint = func(p wire.Failpoint) error { f(p); return nil } }
}

func state(n *node.Node) *metadata.State { return n.Parts().Meta.State() }

func clusterDir(c *testcluster.Cluster, n *node.Node, id string) string {
	return filepath.Join(c.Dir(n), "clusters", id)
}

// stage adds a change to the plan, and returns the plan's hash. It waits for a raft leader, and for stopped
// nodes to be missed.
func stage(t *testing.T, at *node.Node, req admin.ChangeRequest) (hash string) {
	t.Helper()
	testcluster.Eventually(t, req.Kind, func() (err error) {
		hash, err = at.Admin().Change(t.Context(), req)
		return err
	})
	return hash
}

func tryChange(t *testing.T, at *node.Node, req admin.ChangeRequest) error {
	_, err := at.Admin().Change(t.Context(), req)
	return err
}

func readPlan(t *testing.T, at *node.Node) admin.PlanView {
	t.Helper()
	plan, err := at.Admin().Plan(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func wantCode(t *testing.T, err error, code wire.Code, words ...string) {
	t.Helper()
	if !errors.Is(err, &wire.Error{Code: code}) || testcluster.Mentions(err, words...) != nil {
		t.Errorf("got %v, want %v with %q", err, code, words)
	}
}

// await waits until ok returns true.
func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testcluster.Eventually(t, what, func() error {
		if !ok() {
			return errors.New("it is not so")
		}
		return nil
	})
}

func key(i int) []byte { return fmt.Append(nil, "key", i) }

// keySet is 32 keys of the default bucket. Each version overwrites most of them, and deletes the others.
type keySet struct {
	t       *testing.T
	version int
}

const setSize = 32

// writeKeys writes the first version of a keySet to all replicas.
func writeKeys(t *testing.T, at *node.Node) *keySet {
	t.Helper()
	s := &keySet{t: t}
	s.write(at, wire.QuorumAll)
	return s
}

func (s *keySet) value(k int) string {
	if (k+s.version)%4 == 0 {
		return ""
	}
	return fmt.Sprint("version ", s.version, " of ", k)
}

// write stores the next version on w replicas. It repeats what fails.
func (s *keySet) write(at *node.Node, w wire.Quorum) {
	s.t.Helper()
	s.version++
	for k := range setSize {
		testcluster.Eventually(s.t, "a write at "+at.Name(), func() error {
			if s.value(k) != "" {
				return at.KV().Put(s.t.Context(), testcluster.Bucket, key(k), []byte(s.value(k)), kv.Options{W: w})
			}
			if _, err := at.KV().Delete(s.t.Context(), testcluster.Bucket, key(k), kv.Options{W: w}); !errors.Is(err, kv.ErrNotFound) {
				return err
			}
			return nil
		})
	}
}

// want reads all keys. It repeats what fails, and ends the test at a wrong answer.
func (s *keySet) want(at *node.Node) {
	s.t.Helper()
	for k := range setSize {
		testcluster.Eventually(s.t, "a read at "+at.Name(), func() error {
			obj, err := at.KV().Get(s.t.Context(), testcluster.Bucket, key(k), kv.Options{})
			if err != nil && !errors.Is(err, kv.ErrNotFound) {
				return err
			}
			if string(obj.Value) != s.value(k) {
				s.t.Fatalf("key %d at %s is %q, want %q", k, at.Name(), obj.Value, s.value(k))
			}
			return nil
		})
	}
}

// loseLog deletes the log of a stopped node's exact partitions.
func loseLog(c *testcluster.Cluster, n *node.Node, clusterID string) {
	c.Must(os.Remove(filepath.Join(clusterDir(c, n, clusterID), "vnodes", "_consensus", "log.bolt")))
}
