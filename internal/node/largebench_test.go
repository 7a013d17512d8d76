package node

import (
	"fmt"
	"sync"
	"testing"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/system"
)

// BenchmarkLargeValues reads large values of one node with one replica, from 16 callers.
// CPU, allocations and their bytes are both ends' together.
//
//	go test -run xxx -bench LargeValues -benchtime 2000x .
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
