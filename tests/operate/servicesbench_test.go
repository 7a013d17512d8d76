package operate

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// BenchmarkServiceOverHTTP compares a typed counter on three nodes with a handler that does nothing.
func BenchmarkServiceOverHTTP(b *testing.B) {
	bare := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer bare.Close()
	b.Run("bare", func(b *testing.B) { postDeposits(b, bare.Listener.Addr().String()) })

	var addrs []string
	for _, n := range testcluster.Start(b, 3, node.Config{WithoutKV: true}, withBank).Nodes() {
		addrs = append(addrs, n.Info().HTTPAddr)
	}
	b.Run("counter", func(b *testing.B) { postDeposits(b, addrs...) })
}

// postDeposits has 256 callers send b.N requests, each on a connection of its own.
func postDeposits(b *testing.B, addrs ...string) {
	var callers sync.WaitGroup
	var sent atomic.Int64
	b.ReportAllocs()
	for i := range 256 {
		callers.Go(func() {
			conn, err := new(net.Dialer).DialContext(b.Context(), "tcp", addrs[i%len(addrs)])
			if err != nil {
				b.Error(err)
				return
			}
			defer conn.Close()
			answers := bufio.NewReader(conn)
			for n := sent.Add(1); n <= int64(b.N); n = sent.Add(1) {
				fmt.Fprintf(conn, "POST /v1/services/bank/deposit/k%d HTTP/1.1\r\nHost: localhost\r\nContent-Length: 7\r\n\r\n{\"n\":1}", n%10000)
				res, err := http.ReadResponse(answers, nil)
				if err != nil || res.StatusCode != http.StatusOK {
					b.Error(res, err)
					return
				}
				_, _ = io.Copy(io.Discard, res.Body) // a failure shows in the next answer
				_ = res.Body.Close()
			}
		})
	}
	callers.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "calls/s")
}
