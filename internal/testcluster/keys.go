package testcluster

import (
	"cmp"
	"fmt"
	"sync"
	"testing"

	"github.com/ringcore/ringcore/internal/node"
)

// Key returns the ith key of Fill.
func Key(i int) string { return fmt.Sprint("key", i) }

// Fill writes the keys 0 to n-1 through the first running node. Each gets value, followed by its number.
func (c *Cluster) Fill(n int, value string) {
	c.t.Helper()
	at := c.Node(0)
	ForEach(c.t, n, func(i int) error {
		return at.KV().Put(c.t.Context(), Bucket, []byte(Key(i)), fmt.Append(nil, value, i), c.options())
	})
}

// WantFilled reads what Fill wrote, through the given nodes, by default all that run.
func (c *Cluster) WantFilled(n int, value string, at ...*node.Node) {
	c.t.Helper()
	if len(at) == 0 {
		at = c.Nodes()
	}
	for _, through := range at {
		ForEach(c.t, n, func(i int) error {
			obj, err := through.KV().Get(c.t.Context(), Bucket, []byte(Key(i)), c.options())
			if want := fmt.Sprint(value, i); err != nil || string(obj.Value) != want {
				return fmt.Errorf("get at %s: %q, error %v; want %q", through.Name(), obj.Value, err, want)
			}
			return nil
		})
	}
}

// ForEach calls do with 0 to n-1, from 16 goroutines. Each stops at its first error, which fails the test.
func ForEach(t testing.TB, n int, do func(i int) error) {
	t.Helper()
	var errs [16]error
	var workers sync.WaitGroup
	for w := range errs {
		workers.Go(func() {
			for i := w; i < n && errs[w] == nil; i += len(errs) {
				if err := do(i); err != nil {
					errs[w] = fmt.Errorf("number %d: %w", i, err)
				}
			}
		})
	}
	workers.Wait()
	if err := cmp.Or(errs[:]...); err != nil {
		t.Fatal(err)
	}
}
