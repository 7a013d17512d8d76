package httpguard

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// These tests are about handlers that work in a plain http.Server, and must work behind the guard.

func (s *site) http2(body io.Reader) *http.Response {
	r, _ := http.NewRequestWithContext(s.t.Context(), "POST", "http://site/own", body)
	res, err := s.browser().Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	return res
}

func TestStreamWithUnreadBodyEndsWithItsClient(t *testing.T) {
	for name, request := range map[string]string{
		"sent":    post("/own", 2) + "{}",
		"missing": post("/own", 2),
		"chunked": "POST /own HTTP/1.1\r\nHost: site\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
	} {
		withSite(t, name, oneConnection, func(t *testing.T, s *site) {
			s.own = func(w http.ResponseWriter, r *http.Request) {
				w.(http.Flusher).Flush()
				select {
				case <-r.Context().Done():
				case <-t.Context().Done():
				}
			}
			c := s.begin(request)
			s.want(c, 200, time.Second)
			time.Sleep(time.Hour)
			if runs := s.running.Load() == 1; runs == (name == "missing") {
				t.Errorf("after an hour, the handler runs: %t", runs)
			}
			c.Close()
			s.want(s.begin(post("/", 0)), 200, time.Second)
		})
	}
}

func TestStreamInBothDirectionsMayBeQuiet(t *testing.T) {
	echo := func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).EnableFullDuplex()
		w.(http.Flusher).Flush()
		io.Copy(w, r.Body)
	}
	wantEcho := func(t *testing.T, from io.Reader) {
		if got, err := io.ReadAll(from); !strings.Contains(string(got), "hello") {
			t.Errorf("%q, %v", got, err)
		}
	}
	withSite(t, "HTTP1", oneConnection, func(t *testing.T, s *site) {
		s.own = echo
		wantEcho(t, s.send(post("/own", 5), "hello", time.Hour, 1))
	})
	withSite(t, "HTTP2", oneConnection, func(t *testing.T, s *site) {
		s.own = echo
		body, sender := io.Pipe()
		res := s.http2(body)
		time.Sleep(time.Hour)
		io.WriteString(sender, "hello")
		sender.Close()
		wantEcho(t, res.Body)
	})
}

func TestUploadsThatAreNotKeptTakeNoRoom(t *testing.T) {
	for name, read := range map[string]func(*http.Request) error{
		"copy": func(r *http.Request) error {
			_, err := io.Copy(io.Discard, r.Body)
			return err
		},
		"lines": func(r *http.Request) error {
			lines := bufio.NewScanner(r.Body)
			for lines.Scan() {
			}
			return lines.Err()
		},
	} {
		withSite(t, name, fourRequests, func(t *testing.T, s *site) {
			s.own = func(_ http.ResponseWriter, r *http.Request) {
				if err := read(r); err != nil {
					t.Error(err)
				}
			}
			piece := strings.Repeat("a line ..\n", 1000)
			s.want(s.send(post("/own", 50*len(piece)), piece, time.Second, 50), 200, time.Hour)
		})
	}
}

func TestSlowClientCanFinishAnUnreadBody(t *testing.T) {
	withSite(t, "all", oneConnection, func(t *testing.T, s *site) {
		c := s.begin(post("/ignore", 5*shortHead))
		s.want(c, 200, time.Second)
		for range 5 {
			time.Sleep(time.Second)
			if _, err := c.Write(make([]byte, shortHead)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// A goroutine that outlives its handler must not take what the guard has left of a body for all of it.
func TestDiscardedBodyDoesNotReadAsComplete(t *testing.T) {
	w := deadlineRecorder{httptest.NewRecorder()}
	var kept io.Reader
	New(oneConnection, nil, nil).Public.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kept = r.Body
		w.Header().Set("Content-Length", "0")
		w.WriteHeader(http.StatusAccepted)
	})).ServeHTTP(w, httptest.NewRequest("POST", "/", strings.NewReader("data")))
	if got, err := io.ReadAll(kept); !errors.Is(err, http.ErrBodyReadAfterClose) {
		t.Errorf("%q, %v", got, err)
	}
}

type deadlineRecorder struct{ http.ResponseWriter }

func (deadlineRecorder) SetReadDeadline(time.Time) error { return nil }

// Some middleware passes Hijack on only if the writer has all the methods of net/http's, or asserts them unchecked.
func TestWriterHasTheOptionalMethods(t *testing.T) {
	withSite(t, "all", oneConnection, func(t *testing.T, s *site) {
		s.own = func(w http.ResponseWriter, _ *http.Request) {
			if full, ok := w.(interface {
				io.ReaderFrom
				io.StringWriter
				http.Pusher
			}); ok {
				full.WriteString("push: ")
				full.ReadFrom(strings.NewReader(fmt.Sprint(full.Push("/", nil))))
			}
		}
		if got, err := io.ReadAll(s.http2(nil).Body); string(got) != "push: "+http.ErrNotSupported.Error() {
			t.Errorf("%q, %v", got, err)
		}
	})
}

func TestUpgradeWithoutItsBodyGivesWay(t *testing.T) {
	withSite(t, "all", oneConnection, func(_ *testing.T, s *site) {
		s.own = func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusSwitchingProtocols)
			if c, _, err := w.(http.Hijacker).Hijack(); err == nil {
				c.Close()
			}
		}
		s.begin(post("/own", 100))
		s.want(s.begin(post("/", 0)), 200, 2*time.Second)
	})
}

func TestLogSaysThatMiddlewareHidesDeadlines(t *testing.T) {
	for timeout, want := range map[time.Duration]int{0: 1, time.Minute: 0} {
		var log strings.Builder
		g := New(oneConnection, nil, slog.New(slog.NewTextHandler(&log, nil)))
		h := g.Public.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { io.ReadAll(r.Body) }))
		ctx := context.WithValue(t.Context(), http.ServerContextKey, &http.Server{ReadTimeout: timeout})
		for range 2 {
			h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "POST", "/", strings.NewReader("x")))
		}
		if strings.Count(log.String(), "Unwrap") != want {
			t.Errorf("with a ReadTimeout of %v the log has %q", timeout, &log)
		}
	}
}

func TestUnannouncedTrailersArrive(t *testing.T) {
	withSite(t, "all", oneConnection, func(t *testing.T, s *site) {
		s.own = func(_ http.ResponseWriter, r *http.Request) {
			io.ReadAll(r.Body)
			if r.Trailer.Get("Sum") != "1" {
				t.Errorf("the trailers are %v", r.Trailer)
			}
		}
		s.want(s.begin("POST /own HTTP/1.1\r\nHost: site\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nSum: 1\r\n\r\n"), 200, time.Second)
	})
}
