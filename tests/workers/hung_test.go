package workers

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/simworker"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

// hangs returns a function whose first n calls ignore their context, until release is closed.
func (s *shop) hangs(n int, release <-chan none) jobFunc {
	return func(_ context.Context, run typed.Run, args string) (string, error) {
		defer s.enter(run)()
		if runs, _, _ := s.read(); len(runs) <= n {
			<-release
			return "", io.EOF
		}
		return args, nil
	}
}

// runWorker calls worker.Run outside a simulated machine, so that the story sees its error.
func (s *shop) runWorker(cfg worker.Config, fn jobFunc) (ended <-chan error) {
	cfg.HTTPClient = s.HTTP()
	scheme := "http://"
	if cfg.TLS != nil {
		scheme = "https://"
		cfg.HTTPClient.Transport.(*http.Transport).TLSClientConfig = cfg.TLS
		cfg.TLS = nil
	}
	cfg.Endpoints = []string{scheme + s.Node(0).Info().HTTPAddr}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	result := make(chan error, 1)
	go func() { result <- worker.Run(s.t.Context(), cfg, s.task.By(fn)) }()
	return result
}

// awaitEnd returns the error of a worker that must end within limit.
func (s *shop) awaitEnd(ended <-chan error, limit time.Duration) error {
	s.t.Helper()
	select {
	case err := <-ended:
		return err
	case <-time.After(limit):
		s.t.Fatalf("the worker still runs after %v", limit)
		return nil
	}
}

func (s *shop) status() string {
	_, text := s.Request(s.Node(0), "GET", "/v1/cluster/status", "")
	return text
}

func TestHungFunctionsGiveTheirSlotsBack(t *testing.T) {
	story(t, 3, job{Timeout: 10 * time.Second}, func(s *shop) {
		release := make(chan none, 4)
		defer close(release)
		s.worker(worker.Config{Name: "sticky", Slots: 4}, s.hangs(4, release))
		first := s.start("first", 4)
		s.awaitRunning(4)
		later := s.start("later", 8)
		time.Sleep(19 * time.Second)
		s.wantCalls(4)
		s.wantDone(2*time.Second, later)
		s.wantDone(10*time.Second, first)
		testcluster.Within(s.t, 15*time.Second, "the warning", func() error {
			return testcluster.Mentions(s.status(), "hung_on_worker", "the task job hangs on the worker sticky, in 4 of its calls")
		})
		for range 4 {
			release <- none{}
		}
		testcluster.Within(s.t, 15*time.Second, "the end of the warning", func() error {
			if status := s.status(); strings.Contains(status, "hung_on_worker") {
				return fmt.Errorf("the status is %s", status)
			}
			return nil
		})
	})
}

func TestHungFunctionDelaysOnlyAFailureThatWasAskedFor(t *testing.T) {
	hangs := func(context.Context, typed.Run, string) (string, error) {
		time.Sleep(2 * time.Minute)
		return "", io.EOF
	}
	inBothPlaces(t, job{Timeout: 10 * time.Second, AtMostOnce: true}, hangs, func(s *shop) {
		defer time.Sleep(2 * time.Minute) // for the functions to return
		s.order("started", order{})
		s.order("asked", order{Asked: true})
		s.want(25*time.Second, "started", "failed…may=true")
		time.Sleep(time.Minute)
		s.want(0, "asked")
		s.want(time.Minute, "asked", "answer…may=true")
	})
}

func TestWorkerEndsOnceHungFunctionsOutnumberItsSlots(t *testing.T) {
	story(t, 1, job{Timeout: 10 * time.Second}, func(s *shop) {
		release := make(chan none)
		defer close(release)
		ended := s.runWorker(worker.Config{Slots: 2, Grace: time.Hour}, s.hangs(3, release))
		keys := s.start("k", 3)
		time.Sleep(39 * time.Second)
		if len(ended) > 0 {
			s.t.Fatalf("with as many hung functions as slots, the worker has ended: %v", <-ended)
		}
		s.WantError(s.awaitEnd(ended, 10*time.Second), "3 functions hang", "job", "2 Slots")
		s.worker(worker.Config{}, s.takes(0))
		s.wantDone(10*time.Second, keys)
	})
}

func TestWorkerThatEndsWaitsForSoundTriesAndNotForHungOnes(t *testing.T) {
	story(t, 1, job{Heartbeat: time.Second, AtMostOnce: true}, func(s *shop) {
		release := make(chan none)
		defer close(release)
		ended := s.runWorker(worker.Config{Slots: 2, Grace: time.Hour}, func(ctx context.Context, run typed.Run, args string) (string, error) {
			defer s.enter(run)()
			if args != "sound" {
				<-release
			}
			for range 120 {
				typed.Beat(ctx, "")
				if err := sleep(ctx, time.Second/2); err != nil {
					return "", err
				}
			}
			return args, nil
		})
		s.order("sound", order{Args: "sound"})
		s.awaitRunning(1)
		for _, key := range []string{"a", "b", "c"} {
			s.order(key, order{Asked: true}) // the nodes wait long for such a function
		}
		s.WantError(s.awaitEnd(ended, 61*time.Second), "3 functions hang")
		s.want(0, "sound", "ok sound")
	})
}

func TestWorkerWithHungFunctionsServesNodesThatDoNotKnowOfThem(t *testing.T) {
	story(t, 1, job{Timeout: 10 * time.Second}, func(s *shop) {
		release := make(chan none)
		defer close(release)
		release9 := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
			if strings.Contains(peek(r), `"hung"`) {
				return respond(r, 400, `{"type":"urn:ringcore:problem:bad_request","status":400,"code":"bad_request",`+
					`"detail":"the body: there is no field \"hung\""}`), nil
			}
			return next.RoundTrip(r)
		}
		simworker.StartBehind(s.Cluster, release9, worker.Config{Slots: 1}, s.task.By(s.hangs(1, release)))
		s.wantDone(30*time.Second, s.start("k", 3))
		time.Sleep(2 * time.Minute)
		s.wantDone(time.Second, s.start("later", 3))
	})
}
