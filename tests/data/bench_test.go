package data

import (
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// BenchmarkLargeValues reads large values of one node with one replica, from 16 callers.
// CPU, allocations and their bytes are both ends' together.
//
//	go test -run xxx -bench LargeValues -benchtime 2000x ./tests/data
func BenchmarkLargeValues(b *testing.B) {
	const callers = 16
	c := benchClient(b, 1)
	for _, size := range []int{16 << 10, 1 << 20} {
		keys := make([][]byte, callers)
		for i := range keys {
			keys[i] = fmt.Appendf(nil, "key %d of %d", i, size)
			if err := c.Put(b.Context(), "b", keys[i], make([]byte, size), client.WriteOptions{}); err != nil {
				b.Fatal(err)
			}
		}
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			b.ReportAllocs()
			b.SetBytes(int64(size))
			before := system.CPUTime()
			var wg sync.WaitGroup
			errs := make([]error, callers)
			for k := range callers {
				wg.Go(func() {
					for i := k; i < b.N && errs[k] == nil; i += callers {
						_, errs[k] = c.Get(b.Context(), "b", keys[k], client.ReadOptions{})
					}
				})
			}
			wg.Wait()
			b.ReportMetric(float64(system.CPUTime()-before)/float64(b.N), "cpu-ns/op")
			for _, err := range errs {
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkManyKeys compares 100 keys as a batch with as many single requests: one after
// the other, and all at once. An op is a key; CPU and allocations are the client's and the
// three nodes' together.
//
//	go test -run xxx -bench ManyKeys -benchtime 100000x ./tests/data
func BenchmarkManyKeys(b *testing.B) {
	const size = 100
	c := benchClient(b, 3)
	value := make([]byte, 100)
	keys, writes := make([][]byte, size), make([]client.Write, size)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "key %d", i)
		writes[i] = client.Write{Key: keys[i], Value: value}
	}
	put := func(i int) error { return c.Put(b.Context(), "b", keys[i], value, client.WriteOptions{}) }
	get := func(i int) error {
		_, err := c.Get(b.Context(), "b", keys[i], client.ReadOptions{R: client.One})
		return err
	}
	single := func(op func(i int) error, callers int) func() error {
		return func() error {
			var wg sync.WaitGroup
			errs := make([]error, callers)
			for k := range callers {
				wg.Go(func() {
					for i := k; i < size && errs[k] == nil; i += callers {
						errs[k] = op(i)
					}
				})
			}
			wg.Wait()
			return errs[0]
		}
	}
	for _, x := range []struct {
		name string
		run  func() error // for size keys
	}{
		{"put/single", single(put, 1)},
		{"put/callers", single(put, size)},
		{"put/batch", func() error { return c.PutMany(b.Context(), "b", writes, client.WriteOptions{}) }},
		{"get/single", single(get, 1)},
		{"get/callers", single(get, size)},
		{"get/batch", func() error {
			_, err := c.GetMany(b.Context(), "b", keys, client.ReadOptions{R: client.One})
			return err
		}},
	} {
		b.Run(x.name, func(b *testing.B) {
			b.ReportAllocs()
			before := system.CPUTime()
			for n := 0; n < b.N; n += size {
				if err := x.run(); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(system.CPUTime()-before)/float64(b.N), "cpu-ns/op")
		})
	}
}

// benchClient is a client of so many nodes on disk, each of which has all records.
func benchClient(b *testing.B, count int) *client.Client {
	b.Setenv("RINGCORE_TEST_TMPFS", "")
	c := testcluster.Start(b, count, node.Config{Partitions: ring.DefaultPartitions, Replicas: count, HTTPAddr: "off", RESPAddr: "off"})
	return c.Client(client.Config{})
}

// TestOverloadBench measures what a thousand callers of a stuck vnode cost the callers of other keys:
// see make bench NAME=overload.
func TestOverloadBench(t *testing.T) {
	testenv.Bench(t, "overload")
	length := testenv.Length(t, 10*time.Second)
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // a node's process has room for garbage too
	c := testcluster.Start(t, 0, node.Config{Partitions: ring.DefaultPartitions})
	startGated(t, c)
	keys := otherKeys(c.Node(0))
	without := measure(t, length, c.Nodes(), keys)
	storm(t, c)
	with := measure(t, length, c.Nodes(), keys)
	t.Logf("p99 of 16 other callers: %v without, %v with 1,000 callers of a stuck vnode: %.2f times", without, with, float64(with)/float64(without))
	if with > 2*without && !testenv.Soft() {
		t.Errorf("more than 2 times")
	}
}

// measure is the 99th percentile of the time that puts to keys take.
func measure(t *testing.T, length time.Duration, nodes []*node.Node, keys [][]byte) time.Duration {
	t.Helper()
	var mu sync.Mutex
	var took []time.Duration
	var wg sync.WaitGroup
	end := time.Now().Add(length)
	for w := range 16 {
		wg.Go(func() {
			for i := w; time.Now().Before(end); i++ {
				begun := time.Now()
				_, err := nodes[i%len(nodes)].Command(t.Context(), "s", wire.Call{Key: keys[i%len(keys)], Body: []byte("v")})
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				took = append(took, time.Since(begun))
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	slices.Sort(took)
	t.Logf("%d puts, median %v", len(took), took[len(took)/2])
	return took[len(took)*99/100]
}
