package workers

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/testkit/simworker"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

// These stories put something between a worker and the nodes.

// logbook is what a worker has logged.
type logbook struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logbook) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *logbook) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *logbook) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func respond(r *http.Request, status int, body string) *http.Response {
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body)), Request: r}
}

func answers(status int, body string) simworker.Proxy {
	return func(r *http.Request, _ http.RoundTripper) (*http.Response, error) {
		return respond(r, status, body), nil
	}
}

func redirects(status int, to string) simworker.Proxy {
	return func(r *http.Request, _ http.RoundTripper) (*http.Response, error) {
		response := respond(r, status, "")
		response.Header.Set("Location", to+r.URL.Path)
		return response, nil
	}
}

// peek returns the body of a request, and leaves it unread.
func peek(r *http.Request) string {
	body, _ := r.GetBody() // it is in memory
	text, _ := io.ReadAll(body)
	return string(text)
}

func TestOnlyANodesVerdictEndsATry(t *testing.T) {
	upstreams := map[string]simworker.Proxy{
		"a node that takes only TLS": func(r *http.Request, _ http.RoundTripper) (*http.Response, error) {
			return http.ReadResponse(bufio.NewReader(bytes.NewReader(admin.PlainRefusal())), r)
		},
		"400":             answers(400, "<html>Bad Request</html>"),
		"401":             answers(401, `{"detail":"log in first"}`),
		"413":             answers(413, "<html>Request Entity Too Large</html>"),
		"429":             answers(429, ""),
		"200 with a page": answers(200, "<html>Back soon</html>"),
		"200 with a stub": answers(200, `{"status":"ok"}`),
		"204":             answers(204, ""),
		"301":             redirects(301, "https://elsewhere.invalid"),
	}
	for name, upstream := range upstreams {
		t.Run(name, func(t *testing.T) {
			story(t, 1, job{AtMostOnce: true}, func(s *shop) {
				var mu sync.Mutex
				counts := make(map[string]int)
				everyOther := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
					mu.Lock()
					counts[r.URL.Path]++
					strays := counts[r.URL.Path]%2 == 1
					mu.Unlock()
					if strays {
						return upstream(r, next)
					}
					return next.RoundTrip(r)
				}
				keys := s.start("k", 3)
				simworker.StartBehind(s.Cluster, everyOther, worker.Config{Slots: 1}, s.task.By(func(ctx context.Context, run typed.Run, args string) (string, error) {
					defer s.enter(run)()
					_, err := note.FromTask(ctx, "a")
					return args, err
				}))
				for _, key := range keys {
					s.want(5*time.Second, key, "note a", "ok "+key)
				}
				s.wantCalls(3)
			})
		})
	}
}

func TestResultThatANodeRefusesFailsItsTaskOnce(t *testing.T) {
	for release, mark := range map[string]string{"this release": `"reason"`, "release 9": `"other"`} {
		t.Run(release, func(t *testing.T) {
			story(t, 1, job{}, func(s *shop) {
				renames := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
					response, err := next.RoundTrip(r)
					if err != nil {
						return nil, err
					}
					defer response.Body.Close()
					text, err := io.ReadAll(response.Body)
					return respond(r, response.StatusCode, strings.Replace(string(text), `"reason"`, mark, 1)), err
				}
				raw := typed.Task[string, json.RawMessage]{Service: service, Name: "job"}
				simworker.StartBehind(s.Cluster, renames, worker.Config{}, raw.By(func(_ context.Context, run typed.Run, args string) (json.RawMessage, error) {
					defer s.enter(run)()
					if args == "large" {
						return json.Marshal(strings.Repeat("x", work.MaxValue))
					}
					return json.RawMessage("\"\xff\""), nil
				}))
				for _, key := range []string{"large", "latin"} {
					s.order(key, order{Args: key})
					s.want(time.Second, key, "failed attempts=1")
				}
				s.wantCalls(2)
			})
		})
	}
}

func TestWorkerSaysWhatHasAnswered(t *testing.T) {
	for want, proxy := range map[string]simworker.Proxy{
		"a redirect (301) to https://elsewhere.invalid/v1/work/jobs/poll": redirects(301, "https://elsewhere.invalid"),
		"something that is no node, such as a proxy, has answered 502":    answers(502, "Bad Gateway"),
		"something that is no node, such as a proxy, has answered 401":    answers(401, "log in first"),
		"something that is no node, such as a proxy, has answered 200":    answers(200, "{}"),
	} {
		t.Run(want, func(t *testing.T) {
			story(t, 1, job{}, func(s *shop) {
				var log logbook
				simworker.StartBehind(s.Cluster, proxy, worker.Config{Logger: log.logger()}, s.task.By(behaves))
				time.Sleep(3 * time.Minute) // the story fails if Run returns
				s.Must(testcluster.Mentions(log.String(), want))
			})
		})
	}
}

func TestTokenFollowsNoRedirectToPlainHTTP(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		var target atomic.Value
		target.Store("http://balancer.invalid:8080")
		proxy := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
			switch {
			case r.URL.Scheme == "http":
				s.t.Errorf("%s has got %q", r.URL, r.Header.Get("Authorization"))
				return respond(r, 502, ""), nil
			case r.URL.Port() == "":
				return redirects(307, target.Load().(string))(r, next)
			}
			r = r.Clone(r.Context())
			r.URL.Scheme, r.URL.Host, r.Host = "http", s.Node(0).Info().HTTPAddr, ""
			return next.RoundTrip(r)
		}
		var log logbook
		cfg := worker.Config{Endpoints: []string{"https://balancer.invalid"}, Token: "secret", Logger: log.logger()}
		simworker.StartBehind(s.Cluster, proxy, cfg, s.task.By(s.takes(0)))
		keys := s.start("k", 1)
		s.Must(testcluster.Mentions(log.String(), "a redirect (307) to http://balancer.invalid:8080", "plain HTTP"))
		target.Store("https://balancer.invalid:8443")
		s.wantDone(5*time.Second, keys)
	})
}

func TestRedirectThatDropsTheTokenIsNoRefusalOfIt(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		proxy := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
			if r.URL.Host == "balancer.invalid" {
				return redirects(307, "https://node.invalid")(r, next)
			}
			return respond(r, 401, `{"type":"urn:ringcore:problem:unauthenticated","code":"unauthenticated"}`), nil
		}
		var log logbook
		cfg := worker.Config{Endpoints: []string{"https://balancer.invalid"}, Token: "secret", Logger: log.logger()}
		simworker.StartBehind(s.Cluster, proxy, cfg, s.task.By(behaves))
		time.Sleep(3 * time.Minute) // the story fails if Run returns
		s.Must(testcluster.Mentions(log.String(), "https://node.invalid", "no token to another host"))
	})
}

func TestTokenOverPlainHTTPGetsAWarning(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		var log logbook
		s.worker(worker.Config{Endpoints: []string{"http://" + s.Node(0).Info().HTTPAddr}, Token: "secret", Logger: log.logger()}, s.takes(0))
		s.wantDone(time.Second, s.start("k", 2))
		if said := log.String(); strings.Count(said, "plain HTTP") != 1 || strings.Contains(said, "secret") {
			s.t.Errorf("want one warning without the token:\n%s", said)
		}
	})
}

func TestResultThatAProxyRefusesWaitsWithItsReason(t *testing.T) {
	story(t, 1, job{Heartbeat: time.Second}, func(s *shop) {
		var mended atomic.Bool
		limits := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
			if !mended.Load() && strings.Contains(peek(r), `"result"`) {
				return respond(r, 413, "too large"), nil
			}
			return next.RoundTrip(r)
		}
		simworker.StartBehind(s.Cluster, limits, worker.Config{}, s.task.By(s.takes(0)))
		keys := s.start("k", 1)
		time.Sleep(2 * time.Minute)
		_, pending := s.Request(s.Node(0), "GET", "/v1/pending/"+service, "")
		s.Must(testcluster.Mentions(pending, "has returned", "has answered 413"))
		mended.Store(true)
		s.wantDone(3*time.Second, keys)
		s.wantCalls(1)
	})
}

// The reply to a command is lost, and its repeat reaches a node that takes only smaller bodies.
func TestRefusedRepeatOfACommandIsMaybe(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		var commands atomic.Int64
		route := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
			if path.Base(r.URL.Path) != "command" {
				return next.RoundTrip(r)
			}
			if commands.Add(1) > 1 {
				return respond(r, 413, `{"type":"urn:ringcore:problem:too_large","code":"too_large"}`), nil
			}
			if response, err := next.RoundTrip(r); err == nil {
				_ = response.Body.Close()
			}
			return nil, io.ErrUnexpectedEOF
		}
		simworker.StartBehind(s.Cluster, route, worker.Config{}, s.task.By(func(ctx context.Context, _ typed.Run, _ string) (string, error) {
			_, err := note.FromTask(ctx, "a")
			return fmt.Sprint("maybe: ", errors.Is(err, ringcore.ErrMaybe)), nil
		}))
		s.want(time.Minute, s.start("k", 1)[0], "note a", "ok maybe: true")
	})
}

// balancer sends requests to the nodes in turn, and notices nothing of their health.
func (s *shop) balancer() simworker.Proxy {
	var addrs []string
	for _, n := range s.Nodes() {
		addrs = append(addrs, n.Info().HTTPAddr)
	}
	var turn atomic.Int64
	return func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
		r = r.Clone(r.Context())
		r.URL.Host, r.Host = addrs[int(turn.Add(1))%len(addrs)], ""
		return next.RoundTrip(r)
	}
}

func TestOneSilentNodeBehindABalancerCostsNoTry(t *testing.T) {
	for name, task := range map[string]job{"no limit": {}, "limit": {Limit: typed.Limit{AtOnce: 12}}} {
		for victim := range 3 {
			t.Run(fmt.Sprint(name, " ", victim), func(t *testing.T) {
				story(t, 3, task, func(s *shop) {
					release := make(chan none)
					simworker.StartBehind(s.Cluster, s.balancer(), worker.Config{}, s.task.By(s.until(release)))
					keys := s.start("k", 12)
					s.awaitRunning(12)
					time.Sleep(3 * time.Second)
					silent := s.Node(victim)
					s.Pause(silent)
					time.Sleep(40 * time.Second)
					close(release)
					time.Sleep(15 * time.Second)
					s.Resume(silent)
					s.wantDone(5*time.Second, keys)
					s.wantCalls(12)
				})
			})
		}
	}
}

func TestPollThatASilentNodeHoldsCostsNoTry(t *testing.T) {
	story(t, 1, job{AtMostOnce: true}, func(s *shop) {
		var polls atomic.Int64
		freezes := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
			if path.Base(r.URL.Path) != "poll" {
				return next.RoundTrip(r)
			}
			n := polls.Add(1)
			if n > 2 {
				return next.RoundTrip(r)
			}
			if n == 1 { // the node has claimed a try
				response, err := next.RoundTrip(r)
				if err == nil {
					_ = response.Body.Close()
				}
			}
			<-r.Context().Done()
			return nil, r.Context().Err()
		}
		keys := s.start("k", 1)
		simworker.StartBehind(s.Cluster, freezes, worker.Config{}, s.task.By(s.takes(0)))
		s.wantDone(time.Minute, keys)
	})
}

func TestOutcomesGoBeforePollsAfterAnOutage(t *testing.T) {
	for name, refusal := range map[string]time.Duration{"they come late": 5 * time.Second, "they never come": time.Hour} {
		t.Run(name, func(t *testing.T) {
			story(t, 1, job{}, func(s *shop) {
				healed := time.Now().Add(time.Minute)
				var cut atomic.Bool
				asked := make(chan time.Duration, 100)
				watches := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
					body, since := peek(r), time.Since(healed)
					isHeld := strings.Contains(body, `"result"`) && since < refusal
					switch {
					case !cut.Load():
					case since < 0, isHeld:
						return respond(r, 502, ""), nil
					case strings.Contains(body, `"free":`) && !strings.Contains(body, `"free":0`):
						asked <- since
					}
					return next.RoundTrip(r)
				}
				simworker.StartBehind(s.Cluster, watches, worker.Config{}, s.task.By(s.takes(15*time.Second)))
				s.start("k", 4)
				s.awaitRunning(4)
				cut.Store(true)
				want := min(refusal, 10*time.Second)
				if after := <-asked; after < want || after > want+2500*time.Millisecond {
					s.t.Errorf("the worker has asked for tries %v after the outage, want about %v", after, want)
				}
			})
		})
	}
}
