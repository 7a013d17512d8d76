package failures

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

const bucket = testcluster.Bucket

// repeat calls do with 0, 1, 2 and so on in the background, until stop or the first error, which fails the test.
func repeat(t *testing.T, pause time.Duration, do func(i int) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if err := do(i); err != nil && t.Context().Err() == nil {
				t.Error(err)
				return
			}
			time.Sleep(pause)
		}
	})
	t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// metric returns the value of a metric without labels.
func metric(t *testing.T, n *node.Node, name string) int {
	t.Helper()
	for _, m := range n.Admin().Metrics() {
		if m.Name == name {
			return int(m.Value)
		}
	}
	t.Fatalf("%s has no metric %s", n.Name(), name)
	return 0
}

// awaitMetric waits until a metric has reached a value.
func awaitMetric(t *testing.T, n *node.Node, name string, least int) {
	t.Helper()
	testcluster.Eventually(t, name+" of "+n.Name(), func() error {
		if got := metric(t, n, name); got < least {
			return fmt.Errorf("%d, want %d", got, least)
		}
		return nil
	})
}

// awaitCheck waits until one of n's readiness checks passes, or fails.
func awaitCheck(t *testing.T, n *node.Node, name string, ok bool) {
	t.Helper()
	testcluster.Eventually(t, fmt.Sprintf("check %s of %s is %t", name, n.Name(), ok), func() error {
		_, checks := n.Admin().Ready()
		for _, check := range checks {
			if check.Name == name && check.OK == ok {
				return nil
			}
		}
		return fmt.Errorf("%+v", checks)
	})
}

func ringAt(t *testing.T, n *node.Node) admin.RingView {
	t.Helper()
	r, err := n.Admin().Ring(t.Context())
	must(t, err)
	return r
}

func setBucket(t *testing.T, n *node.Node, name string, change wire.BucketChange) {
	t.Helper()
	_, err := n.Admin().SetBucket(t.Context(), name, change)
	must(t, err)
}

// keyOfEachPartition returns keys of a bucket, indexed by their partition.
func keyOfEachPartition(t *testing.T, n *node.Node, bucket string) []string {
	keys := make([]string, ringAt(t, n).Partitions)
	for i, found := 0, 0; found < len(keys); i++ {
		if p := n.Locate(bucket, []byte(testcluster.Key(i))); keys[p] == "" {
			keys[p] = testcluster.Key(i)
			found++
		}
	}
	return keys
}

// vnodeFiles returns the paths that match a pattern in the folder of n's vnodes; "" is the folder itself.
func vnodeFiles(c *testcluster.Cluster, n *node.Node, pattern string) []string {
	files, _ := filepath.Glob(filepath.Join(c.Dir(n), "clusters", "*", "vnodes", pattern)) // fails only on a bad pattern
	return files
}
