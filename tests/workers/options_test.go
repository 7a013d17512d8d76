package workers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/simworker"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

// behaves does what its arguments say.
func behaves(ctx context.Context, run typed.Run, args string) (string, error) {
	first := run.Attempt == 1
	switch args {
	case "fail":
		return "", errors.New("no luck")
	case "fail once":
		if first {
			return "", errors.New("no luck")
		}
	case "panic once":
		if first {
			panic("oh")
		}
	case "permanent":
		return "", typed.Permanent(errors.New("no use"))
	case "decline":
		return "", fmt.Errorf("card 4: %w", errDeclined)
	case "busy":
		if time.Now().Minute() < 1 {
			return "", typed.RetryAfter(errors.New("later"), 10*time.Second)
		}
	case "hang":
		typed.Beat(ctx, "page 1")
		return "", sleep(ctx, time.Hour)
	case "beat":
		for range 20 {
			typed.Beat(ctx, "")
			if err := sleep(ctx, 900*time.Millisecond); err != nil {
				return "", err
			}
		}
	case "large":
		return strings.Repeat("x", 2<<20), nil
	}
	return fmt.Sprint(args, " ", run.Attempt), nil
}

func TestErrorsAndRetry(t *testing.T) {
	inBothPlaces(t, job{Retry: typed.Retry{Tries: 3}}, behaves, func(s *shop) {
		wants := map[string]string{
			"<a&b>": "ok <a&b> 1", "fail once": "ok fail once 2", "panic once": "ok panic once 2", "busy": "ok busy 1",
			"fail": "failed attempts=3…no luck", "permanent": "failed attempts=1…no use", "large": "failed attempts=1…bytes",
		}
		for args := range wants {
			s.order("\xff"+args, order{Args: args})
		}
		s.order("asked", order{Args: "decline", Asked: true})
		s.want(time.Second/2, "asked", `answer "" declined=true…card 4`)
		for args, want := range wants {
			s.want(90*time.Second, "\xff"+args, want)
		}
	})
}

func TestTimeout(t *testing.T) {
	inBothPlaces(t, job{Timeout: 3 * time.Second, Retry: typed.Retry{Tries: 2}}, behaves, func(s *shop) {
		s.order("k", order{Args: "hang"})
		time.Sleep(6 * time.Second)
		s.want(0, "k")
		s.want(1500*time.Millisecond, "k", "failed attempts=2 canceled=false may=false…deadline exceeded")
	})
}

func TestHeartbeat(t *testing.T) {
	inBothPlaces(t, job{Heartbeat: time.Second, Retry: typed.Retry{Tries: 2}}, behaves, func(s *shop) {
		s.order("beats", order{Args: "beat"})
		s.order("hangs", order{Args: "hang"})
		s.want(3500*time.Millisecond, "hangs", `failed attempts=2…Heartbeat of 1s…"page 1"`)
		s.want(20*time.Second, "beats", "ok beat 1")
	})
}

func TestNodesTaskLimit(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		s.worker(worker.Config{}, behaves)
		s.order("k", order{Args: "hang"})
		s.want(15*time.Second, "k", "failed attempts=1…--task-limit")
	}, func(spec *testcluster.Spec) { spec.TaskLimit = 10 * time.Second })
}

func TestFromTask(t *testing.T) {
	fenced := make(chan error, 2)
	inBothPlaces(t, job{}, func(ctx context.Context, _ typed.Run, _ string) (string, error) {
		lines, err := note.FromTask(ctx, "a")
		for range 2 {
			_, _ = note.Once("key").FromTask(ctx, "b")
		}
		_, refusal := note.FromTask(ctx, "")
		_, foreign := typed.Command[string, int]{Service: "other", Name: "note"}.FromTask(ctx, "c")
		_, _ = note.FromTask(ctx, fmt.Sprint(lines, err, errors.Is(refusal, errDeclined), errors.Is(foreign, ringcore.ErrBadRequest)))
		for ctx.Err() == nil {
			time.Sleep(time.Second)
		}
		_, err = note.FromTask(ctx, "late")
		fenced <- err
		return "", err
	}, func(s *shop) {
		s.order("k", order{})
		s.want(time.Second, "k", "note a", "note b", "note 1 <nil> true true")
		s.cancel("k")
		s.want(5*time.Second, "k", "note a", "note b", "note 1", "failed…canceled=true")
		if err := <-fenced; !errors.Is(err, typed.ErrCanceled) {
			s.t.Errorf("a command after the cancel has returned %v", err)
		}
	})
}

func TestAroundWrapsAWorkersTries(t *testing.T) {
	type key struct{}
	around := typed.Around(func(ctx context.Context, run typed.Run, task string, next func(context.Context) error) error {
		if run.Key == "barred" {
			return typed.Permanent(errors.New("not this one"))
		}
		return next(context.WithValue(ctx, key{}, task))
	})
	story(t, 1, job{}, func(s *shop) {
		simworker.Start(s.Cluster, worker.Config{}, around, s.task.By(func(ctx context.Context, _ typed.Run, _ string) (string, error) {
			return fmt.Sprint(ctx.Value(key{})), nil
		}))
		s.order("k", order{})
		s.order("barred", order{})
		s.want(time.Second, "k", "ok job")
		s.want(time.Second, "barred", "failed attempts=1…not this one")
	})
}

// childTracer begins a span under each parent.
type childTracer struct{ trace *wire.Trace }

func (childTracer) Start(parent *wire.Trace, _ string, _ wire.SpanInfo) wire.Span {
	if parent == nil {
		return nil
	}
	return childTracer{parent}
}

func (s childTracer) Trace() *wire.Trace { return s.trace }

func (childTracer) End(wire.Code) {}

func TestTryIsInItsCallersTrace(t *testing.T) {
	const id = "0af7651916cd43dd8448eb211c80319c"
	inBothPlaces(t, job{}, func(ctx context.Context, _ typed.Run, _ string) (string, error) {
		return fmt.Sprint(tracing.Parent(ctx, nil)), nil
	}, func(s *shop) {
		ctx := ringcore.WithTrace(s.t.Context(), wire.ParseTrace("00-"+id+"-b7ad6b7169203331-01"))
		time.Sleep(2 * time.Second) // for the capability
		_, err := start.Do(ctx, s.Node(0), "k", order{})
		s.Must(err)
		s.want(time.Second, "k", "ok 00-"+id)
	}, func(spec *testcluster.Spec) { spec.Tracer = childTracer{} })
}

func TestLimitHoldsUnderRandomFaults(t *testing.T) {
	story(t, 3, job{Limit: typed.Limit{AtOnce: 3}, Retry: typed.Retry{For: typed.Forever}}, func(s *shop) {
		for range 3 {
			s.worker(worker.Config{Slots: 2}, s.takes(7*time.Second))
		}
		keys := s.start("k", 24)
		disturbance.RandomFaults(s.Cluster, disturbance.Faults, time.Minute)
		s.wantDone(5*time.Minute, keys)
		if _, _, peak := s.read(); peak != 3 {
			s.t.Errorf("%d functions have run at once, with a Limit of 3", peak)
		}
	})
}

func TestLimitPerSecond(t *testing.T) {
	story(t, 3, job{Limit: typed.Limit{PerSecond: 2}}, func(s *shop) {
		keys := s.start("k", 20)
		time.Sleep(10 * time.Second) // no starts are saved up meanwhile
		s.worker(worker.Config{}, s.takes(0))
		time.Sleep(4 * time.Second)
		if runs, _, _ := s.read(); len(runs) < 4 || len(runs) > 10 {
			s.t.Errorf("%d tries have begun in 4 s", len(runs))
		}
		s.wantDone(10*time.Second, keys)
	})
}
