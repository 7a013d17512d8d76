package embedded

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

func asAdmin(*http.Request) (user, role string, err error) { return "ann", "admin", nil }

// slowWriter is the writer of a logging middleware, which cannot flush, for a client on a slow link.
type slowWriter struct{ http.ResponseWriter }

func (w slowWriter) Write(b []byte) (int, error) {
	time.Sleep(3 * time.Second)
	return w.ResponseWriter.Write(b)
}

func TestLongDownloadsNeedNoFlush(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		for i := range 32 {
			s.Request(s.Node(0), "PUT", fmt.Sprint("/v1/kv/b/", i), strings.Repeat("x", 100<<10))
		}
		for _, path := range []string{"/v1/export/0", "/v1/base/kv/0"} {
			w := httptest.NewRecorder()
			s.Node(0).AdminHandler("/", asAdmin).ServeHTTP(slowWriter{w}, httptest.NewRequest("GET", path+"?of=8", nil))
			body := w.Body.String()
			if w.Code != http.StatusOK || len(body) < 200<<10 || strings.Contains(body, `"detail"`) {
				t.Errorf("%s: status %d, and %d bytes that end with %q", path, w.Code, len(body), body[max(len(body)-250, 0):])
			}
		}
	})
}

func TestSpanOfTheConsoleNamesItsMethodOnce(t *testing.T) {
	simulateShop(t, 1, func(_ *testing.T, s *shop) {
		r := httptest.NewRequestWithContext(s.request("web"), "GET", "/ops/v1/ring", nil)
		s.Node(0).AdminHandler("/ops/", asAdmin).ServeHTTP(httptest.NewRecorder(), r)
		s.want(1, "web", "HTTP GET /v1/ring")
	})
}

// pipeListener accepts the connections that are sent to it.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if c, open := <-l; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error {
	close(l)
	return nil
}

func (pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// busyServer returns a server with a request that needs 1.5 seconds from the beginning of its shutdown, and must be answered.
func busyServer(t *testing.T, running *sync.WaitGroup) *http.Server {
	closing := make(chan struct{})
	running.Add(1)
	srv := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		defer running.Done()
		<-closing
		time.Sleep(1500 * time.Millisecond)
	})}
	srv.RegisterOnShutdown(sync.OnceFunc(func() { close(closing) }))
	ln := make(pipeListener)
	running.Go(func() { srv.Serve(ln) })
	visitor, accepted := net.Pipe()
	ln <- accepted
	running.Go(func() {
		defer visitor.Close()
		io.WriteString(visitor, "GET / HTTP/1.1\r\nHost: shop\r\n\r\n")
		if _, err := http.ReadResponse(bufio.NewReader(visitor), nil); err != nil {
			t.Errorf("a request was cut off: %v", err)
		}
	})
	return srv
}

func TestShutdownLeavesTimeForRequests(t *testing.T) {
	for name, tt := range map[string]struct {
		nodes int
		task  time.Duration
		err   string
	}{
		"a task ends just in time": {1, 10800 * time.Millisecond, ""},
		"a task takes too long":    {1, time.Hour, "interrupted"},
		"the majority has stopped": {2, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			simulateShop(t, tt.nodes, func(t *testing.T, s *shop) {
				s.inTask = func(ctx context.Context) {
					select {
					case <-time.After(tt.task):
					case <-ctx.Done():
					}
				}
				n := s.Node(0)
				s.Must(parcel.Start(t.Context(), n, "p", 0))
				var running sync.WaitGroup
				defer running.Wait()
				servers := []*http.Server{busyServer(t, &running), busyServer(t, &running)}
				time.Sleep(time.Second)
				for _, other := range s.Others(n) {
					s.Stop(other)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				err := n.Shutdown(ctx, servers)
				if tt.err == "" {
					s.Must(err)
				} else {
					s.WantError(err, tt.err)
				}
				cancel()
				s.Must(n.Shutdown(ctx, servers)) // again, and with a context that has ended
			})
		})
	}
}
