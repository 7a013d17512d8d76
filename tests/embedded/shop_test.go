package embedded

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin/ringcoreotel"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var (
	order   = workflow.Workflow[int, int]{Service: "shop", Name: "order", Keep: time.Minute}
	parcel  = workflow.Workflow[int, int]{Service: "shop", Name: "parcel"} // works, and restarts so many times
	doomed  = workflow.Workflow[int, int]{Service: "shop", Name: "doomed"}
	broken  = workflow.Workflow[int, int]{Service: "shop", Name: "broken"}
	approve = workflow.Signal[int]{Service: "shop", Name: "approve"}
	work    = typed.Task[string, int]{Service: "shop", Name: "work", Retry: typed.Retry{Tries: 2}} // has a span of that name
	buy     = typed.Command[int, int]{Service: "shop", Name: "buy", Public: true}
	tick    = typed.Command[int, int]{Service: "shop", Name: "tick"}
	stock   = typed.Query[int, int]{Service: "shop", Name: "stock"}

	errSoldOut = typed.NewError("sold_out", 409)
)

// shop is a program with the stock SDK.
type shop struct {
	*testcluster.Cluster
	t        *testing.T
	recorder *tracetest.SpanRecorder
	provider *sdk.TracerProvider
	bankDown atomic.Bool
	inTask   func(context.Context) // may be nil
}

func simulateShop(t *testing.T, nodes int, story func(*testing.T, *shop), more ...workflow.Part) {
	s := &shop{recorder: tracetest.NewSpanRecorder()}
	s.provider = sdk.NewTracerProvider(sdk.WithSpanProcessor(s.recorder))
	service := workflow.Service("shop", append(s.parts(), more...)...)
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{service}, Tracer: ringcoreotel.Tracer(s.provider)}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s.Cluster = c
		s.t = t
		story(t, s)
	})
}

func (s *shop) parts() []workflow.Part {
	return []workflow.Part{
		approve,
		order.By(func(w *workflow.Run, _ int) (int, error) {
			approve.Next(w).Wait()
			w.After(time.Second).Wait()
			workflow.Child(w, parcel, w.Key()+"/parcel", 0).Wait()
			workflow.Each(w, work, []string{"item", "item"}, workflow.Pace{AtOnce: 1})
			return workflow.Do(w, work, "charge").Wait()
		}),
		parcel.By(func(w *workflow.Run, left int) (int, error) {
			workflow.Do(w, work, "pack").Wait()
			if left > 0 {
				return parcel.Restart(left - 1)
			}
			return 0, nil
		}),
		doomed.By(func(w *workflow.Run, _ int) (int, error) {
			w.Undo(func() error { return workflow.Do(w, work, "refund").Err() })
			return approve.Next(w).Wait()
		}),
		broken.By(func(*workflow.Run, int) (int, error) { panic("oops") }),
		work.By(func(ctx context.Context, _ typed.Run, name string) (int, error) {
			ctx, span := s.provider.Tracer("shop").Start(ctx, name)
			defer span.End()
			if s.inTask != nil {
				s.inTask(ctx)
			}
			if name == "charge" && s.bankDown.Load() {
				return 0, errors.New("the bank is down")
			}
			return 0, nil
		}),
		buy.By(func(_ *ringcore.Tx, count int) (int, error) {
			if count < 0 {
				return 0, errors.New("the till is stuck")
			}
			return 0, errSoldOut
		}),
		tick.By(func(tx *ringcore.Tx, left int) (int, error) {
			if left == 0 {
				return 0, nil
			}
			return 0, tick.At(tx, "tick", tx.Now(), left-1)
		}),
		stock.By(func(*ringcore.Tx, int) (int, error) { return 0, nil }),
	}
}

// request returns a context with a new root span.
func (s *shop) request(name string) context.Context {
	ctx, span := s.provider.Tracer("shop").Start(s.t.Context(), name)
	span.End()
	return ctx
}

func (s *shop) unsampled() context.Context {
	parent := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}})
	return trace.ContextWithSpanContext(s.t.Context(), parent)
}

// path returns the names of a span's ancestors, from the root, and its own.
func (s *shop) path(of trace.SpanContext) []string {
	if !of.IsValid() {
		return nil
	}
	for _, span := range s.recorder.Started() {
		if c := span.SpanContext(); c.TraceID() == of.TraceID() && c.SpanID() == of.SpanID() {
			return append(s.path(span.Parent()), span.Name())
		}
	}
	return []string{"unknown"}
}

// want returns the ended spans that are named like the last of tail. Their paths must begin at root and end with tail.
func (s *shop) want(count int, root string, tail ...string) (found []sdk.ReadOnlySpan) {
	s.t.Helper()
	for _, span := range s.recorder.Ended() {
		if span.Name() != tail[len(tail)-1] {
			continue
		}
		found = append(found, span)
		path := s.path(span.SpanContext())
		if path[0] != root || !slices.Equal(path[max(len(path)-len(tail), 0):], tail) {
			s.t.Fatalf("a span is at %q, want %q … %q", path, root, tail)
		}
	}
	if len(found) != count {
		s.t.Fatalf("%d spans are at %q, want %d", len(found), tail, count)
	}
	return found
}

func (s *shop) wantLink(span sdk.ReadOnlySpan, root string) {
	s.t.Helper()
	if links := span.Links(); len(links) != 1 || s.path(links[0].SpanContext)[0] != root {
		s.t.Errorf("%s links to %v, want a span under %q", span.Name(), links, root)
	}
}

func (s *shop) wantAttributes(span sdk.ReadOnlySpan, want ...string) {
	s.t.Helper()
	got := []string{"status=" + span.Status().Code.String()}
	for _, a := range span.Attributes() {
		got = append(got, string(a.Key)+"="+a.Value.AsString())
	}
	for _, attribute := range want {
		if !slices.Contains(got, attribute) {
			s.t.Errorf("%s has %q, want %q", span.Name(), got, attribute)
		}
	}
}
