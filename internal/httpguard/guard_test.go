package httpguard

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/internal/memory"
)

// site is a program's server on pipes.
type site struct {
	*Guard
	t       *testing.T
	dialed  chan net.Conn
	closed  chan struct{}
	own     http.HandlerFunc // serves /own
	running atomic.Int32
	clients sync.WaitGroup

	heapIsFull bool
}

func (s *site) Accept() (net.Conn, error) {
	select {
	case c := <-s.dialed:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s *site) Close() error   { close(s.closed); return nil }
func (s *site) Addr() net.Addr { return &net.TCPAddr{} }

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.running.Add(1)
	defer s.running.Add(-1)
	switch r.URL.Path {
	case "/own":
		s.own(w, r)
		return
	case "/ignore":
		return
	case "/close":
		r.Body.Close()
		return
	case "/panic":
		panic(http.ErrAbortHandler)
	case "/duplex":
		http.NewResponseController(w).EnableFullDuplex()
		w.(http.Flusher).Flush()
		return
	case "/download":
		w.Write(make([]byte, 1<<20))
	case "/work":
		time.Sleep(time.Hour)
	case "/patient":
		http.NewResponseController(w).SetReadDeadline(time.Time{})
	case "/hijack":
		conn, _, _ := w.(http.Hijacker).Hijack()
		s.clients.Go(func() { io.Copy(conn, conn) })
		return
	}
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		w.WriteHeader(http.StatusBadRequest)
	}
}

func withSite(t *testing.T, name string, sizes Sizes, story func(*testing.T, *site)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &site{Guard: New(sizes, nil, slog.New(slog.DiscardHandler)), t: t, dialed: make(chan net.Conn, 100), closed: make(chan struct{})}
			s.heapHasRoom = func() bool { return !s.heapIsFull }
			srv := &http.Server{Handler: s, MaxHeaderBytes: 64 << 10, Protocols: new(http.Protocols)}
			srv.Protocols.SetHTTP1(true)
			srv.Protocols.SetUnencryptedHTTP2(true)
			ln := s.Listen(srv, s)
			s.clients.Go(func() { srv.Serve(ln) })
			t.Cleanup(func() {
				srv.Close()
				s.clients.Wait()
				time.Sleep(2 * time.Hour)
				s.Public.mu.Lock()
				defer s.Public.mu.Unlock()
				if p := s.Public; p.held != 0 || p.leaving != 0 || len(p.running) != 0 {
					t.Errorf("in the end %d requests hold %d bytes, and %d are leaving", len(p.running), p.held, p.leaving)
				}
			})
			story(t, s)
		})
	})
}

func (s *site) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	context.AfterFunc(s.t.Context(), func() { client.Close() })
	s.dialed <- server
	return client, nil
}

// send writes head on a new connection, and then piece after each pause, count times.
func (s *site) send(head, piece string, pause time.Duration, count int) net.Conn {
	c, _ := s.dial(s.t.Context(), "", "")
	s.clients.Go(func() {
		_, err := io.WriteString(c, head)
		for i := 0; i < count && err == nil; i++ {
			time.Sleep(pause)
			_, err = io.WriteString(c, piece)
		}
	})
	return c
}

func (s *site) begin(head string) net.Conn { return s.send(head, "", 0, 0) }

func post(path string, length int) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: site\r\nContent-Length: %d\r\n\r\n", path, length)
}

// want checks the status of the next response on c; 0 stands for a closed connection.
func (s *site) want(c net.Conn, status int, within time.Duration) {
	s.t.Helper()
	c.SetReadDeadline(time.Now().Add(within))
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		res, err = new(http.Response), nil
	}
	if err != nil || res.StatusCode != status {
		s.t.Errorf("%v, %v; want %d within %v", res, err, status, within)
	}
}

func (s *site) wantReached(limit string) {
	s.t.Helper()
	if s.Counts()[limit] == 0 || !strings.Contains(fmt.Sprint(s.Warnings()), `"`+limit) {
		s.t.Errorf("the limit %s does not show in %v and %q", limit, s.Counts(), s.Warnings())
	}
}

var (
	oneConnection = Sizes{Connections: 1, Memory: 32 << 20}
	fourRequests  = Sizes{Connections: 100, Memory: 4*requestCost + 4<<10}
)

func TestStalledConnectionsGiveWay(t *testing.T) {
	for name, stall := range map[string]func(*site){
		"idle":        func(s *site) { s.want(s.begin(post("/", 0)), 200, time.Second) },
		"half a head": func(s *site) { s.begin("POST / HTTP/1.1\r\n") },
		"no body":     func(s *site) { s.begin(post("/", 100)) },
		"unread body": func(s *site) { s.begin(post("/ignore", 100)) },
		"closed body": func(s *site) { s.begin(post("/close", 100)) },
		"trickle":     func(s *site) { s.send(post("/", 1000), "x", 37*time.Millisecond, 1000) },
		"no reader":   func(s *site) { s.begin(post("/download", 0)) },
		"busy": func(s *site) {
			c := s.send(post("/", 0), post("/", 0), 50*time.Millisecond, 1000)
			s.clients.Go(func() { io.Copy(io.Discard, c) })
		},
	} {
		withSite(t, name, oneConnection, func(t *testing.T, s *site) {
			stall(s)
			s.want(s.begin(post("/", 0)), 200, 2*time.Second)
			s.wantReached("connections")
			time.Sleep(warnFor)
			if lines := s.Warnings(); len(lines) > 0 {
				t.Errorf("status still says %q", lines)
			}
		})
	}
}

func TestRequestsThatProgressKeepTheirPlace(t *testing.T) {
	withSite(t, "upload", oneConnection, func(_ *testing.T, s *site) {
		first := s.send(post("/", 50*2000), strings.Repeat("x", 2000), 100*time.Millisecond, 50)
		second := s.begin(post("/", 0))
		s.want(first, 200, 6*time.Second)
		s.want(second, 200, time.Second)
	})
	withSite(t, "work", fourRequests, func(_ *testing.T, s *site) {
		var working []net.Conn
		for range 4 {
			working = append(working, s.begin(post("/work", 0)))
		}
		time.Sleep(time.Minute)
		s.want(s.begin(post("/", 0)), 503, time.Second)
		s.wantReached("requests")
		for _, c := range working {
			s.want(c, 200, time.Hour)
		}
	})
	withSite(t, "hijacked", oneConnection, func(t *testing.T, s *site) {
		c := s.send(post("/hijack", 0), "x", time.Hour, 1)
		s.want(s.begin(post("/", 0)), 200, time.Second)
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Error(err)
		}
	})
}

func TestBodiesHaveDeadlines(t *testing.T) {
	withSite(t, "all", Sizes{Connections: 100, Memory: 32 << 20}, func(_ *testing.T, s *site) {
		s.want(s.begin(post("/", 100)), 400, 61*time.Second)
		s.want(s.send(post("/", 100), "x", 7*time.Second, 100), 400, 61*time.Second)
		s.wantReached("body_deadline")
		s.want(s.begin(post("/close", 100)), 200, 61*time.Second)
		s.want(s.send(post("/", 20*40000), strings.Repeat("x", 40000), 30*time.Second, 20), 200, time.Hour)
		s.want(s.send(post("/patient", 1), "x", time.Hour, 1), 200, 2*time.Hour)
	})
}

func TestConnectionIsReusedOnlyAfterAWholeBody(t *testing.T) {
	next := post("/", 0)
	for path, answers := range map[string]int{"/ignore": 1, "/close": 1, "/duplex": 1, "/panic": 0} {
		withSite(t, path[1:], oneConnection, func(t *testing.T, s *site) {
			c := s.send(post(path, len(next)), next, 12*time.Second, 2)
			c.SetReadDeadline(time.Now().Add(time.Minute))
			if got, err := io.ReadAll(c); err != nil || bytes.Count(got, []byte("HTTP/1.1")) != answers {
				t.Errorf("%q, %v", got, err)
			}
		})
	}
	withSite(t, "whole", oneConnection, func(_ *testing.T, s *site) {
		c := s.send(post("/", 1)+"x", next, 90*time.Second, 1)
		s.want(c, 200, time.Second)
		s.want(c, 200, time.Hour)
	})
}

func TestMemoryOfRequestsIsBounded(t *testing.T) {
	withSite(t, "HTTP2", fourRequests, func(t *testing.T, s *site) {
		transport := &http.Transport{DialContext: s.dial, Protocols: new(http.Protocols)}
		transport.Protocols.SetUnencryptedHTTP2(true)
		for range 40 {
			stalled, _ := io.Pipe()
			defer stalled.Close()
			r, _ := http.NewRequestWithContext(t.Context(), "POST", "http://site/", stalled)
			s.clients.Go(func() { transport.RoundTrip(r) })
			synctest.Wait()
		}
		if n := s.running.Load(); n != 4 {
			t.Errorf("%d handlers run", n)
		}
		s.want(s.begin(post("/", 0)), 200, time.Second)
	})
	for name, path := range map[string]string{"bodies that are kept": "/own", "any bodies in a full heap": "/"} {
		withSite(t, name, fourRequests, func(_ *testing.T, s *site) {
			s.heapIsFull = path == "/"
			s.own = func(w http.ResponseWriter, r *http.Request) {
				if _, err := io.ReadAll(r.Body); err != nil {
					w.WriteHeader(http.StatusBadRequest)
				}
			}
			long := strings.Repeat("x", 2*requestCost)
			stalled := s.begin(post(path, len(long)+1) + long)
			time.Sleep(2 * mostCredit)
			s.want(s.begin(post(path, len(long))+long), 200, time.Second)
			s.want(stalled, 0, time.Second)
		})
	}
	withSite(t, "heads", fourRequests, func(_ *testing.T, s *site) {
		long := post("/"+strings.Repeat("x", 2*shortHead), 0)
		stalled := s.begin(long[:len(long)-2])
		synctest.Wait()
		s.want(s.begin(long), 200, time.Second)
		s.want(stalled, 0, time.Second)
		s.wantReached("memory")
	})
}

func TestUsersLeaveRoomForOthers(t *testing.T) {
	budget := memory.NewBudget(64 << 20)
	g := New(Sizes{Connections: 128, Memory: 32 << 20}, budget, slog.New(slog.DiscardHandler))
	r := httptest.NewRequest("GET", "/", nil)
	var visits []*Visit
	for i, want := range []int{96, 24, 6} {
		got := 0
		for range 128 {
			if v, err := g.Admit(r, fmt.Sprint(i)); err == nil {
				visits = append(visits, v)
				got++
			}
		}
		if got != want {
			t.Errorf("user %d has %d requests, want %d", i, got, want)
		}
	}
	first, second, third := visits[0].Budget(), visits[96].Budget(), visits[120].Budget()
	if !first.Take(32<<20) || visits[1].Budget().Take(1) || !second.Take(32<<20) || third.Take(1) {
		t.Error("two users do not get half of the budget each")
	}
	first.Give(32 << 20)
	second.Give(32 << 20)
	for _, v := range visits {
		v.End()
	}
	if len(g.users.byName) != 0 || g.users.held != (amounts{}) || budget.Taken()+third.Taken() != 0 {
		t.Errorf("%d users keep %v and %d bytes", len(g.users.byName), g.users.held, budget.Taken())
	}
}

func TestEachErrorIDIsInABoundedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		g := New(oneConnection, nil, slog.New(slog.NewTextHandler(&log, nil)))
		for i := range 4 * mostErrors {
			if id := g.LogFailure(fmt.Errorf("cause %d", i/2)); !strings.Contains(log.String(), id) {
				t.Fatalf("the log lacks the ID of error %d", i)
			}
		}
		time.Sleep(errorPeriod)
		g.LogFailure(errors.New("later"))
		if lines := strings.Count(log.String(), "\n"); lines != mostErrors+2 {
			t.Errorf("%d lines", lines)
		}
	})
}
