package embedded

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/ringcore/ringcore/admin/ringcoreotel"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

func TestTasksFromBeforeTheTracerKeepTheProgramsSpans(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		n := s.Restart(s.Node(0), func(spec *testcluster.Spec) { spec.Tracer = nil })
		s.Must(order.Start(t.Context(), n, "o", 0))
		s.Must(approve.Send(t.Context(), n, "o", 0))
		s.Restart(n, func(spec *testcluster.Spec) { spec.Tracer = ringcoreotel.Tracer(s.provider) })
		time.Sleep(10 * time.Second)
		s.want(1, "task shop/work", "charge")
	})
}

// The run has a signal, a timer, a child and a batch, and is started on each node, by the client and over HTTP.
func TestTasksGetTheContextOfTheirCaller(t *testing.T) {
	simulateShop(t, 3, func(t *testing.T, s *shop) {
		state, err := trace.ParseTraceState("vendor=a;b,long=" + strings.Repeat("x", 250))
		s.Must(err)
		seen := make(chan trace.SpanContext, 100)
		s.inTask = func(ctx context.Context) { seen <- trace.SpanContextFromContext(ctx) }
		remote := typed.Client(s.Client(client.Config{Tracer: ringcoreotel.Tracer(s.provider)}))
		for i, on := range []typed.Caller{s.Node(0), s.Node(1), s.Node(2), remote, nil} {
			for _, flags := range []trace.TraceFlags{0, trace.FlagsSampled} {
				caller := trace.NewSpanContext(trace.SpanContextConfig{
					TraceID: trace.TraceID{1, byte(i), byte(flags)}, SpanID: trace.SpanID{1}, TraceFlags: flags, TraceState: state,
				})
				key := fmt.Sprint("{o}", i, "-", flags) // one partition, so that two nodes forward
				if on == nil {
					r := httptest.NewRequest("POST", "/v1/services/shop/order/"+key, strings.NewReader("0"))
					r.Header.Set("Traceparent", fmt.Sprintf("00-%s-%s-%s", caller.TraceID(), caller.SpanID(), flags))
					r.Header.Set("Tracestate", state.String())
					s.Node(0).AdminHandler("/", asAdmin).ServeHTTP(httptest.NewRecorder(), r)
				} else {
					s.Must(order.Start(trace.ContextWithSpanContext(t.Context(), caller), on, key, 0))
				}
				s.Must(approve.Send(t.Context(), s.Node(0), key, 0))
				for range 4 {
					if got := <-seen; !got.WithSpanID(caller.SpanID()).Equal(caller) {
						t.Fatalf("a task of %s has the trace %s-%s with the state %.20q", key, got.TraceID(), got.TraceFlags(), got.TraceState())
					}
				}
			}
		}
	})
}

func TestSamplersExportWholeTraces(t *testing.T) {
	for _, sampler := range []sdk.Sampler{sdk.TraceIDRatioBased(0.25), sdk.ParentBased(sdk.TraceIDRatioBased(0.25))} {
		simulateShop(t, 1, func(t *testing.T, s *shop) {
			s.provider = sdk.NewTracerProvider(sdk.WithSpanProcessor(s.recorder), sdk.WithSampler(sampler))
			n := s.Restart(s.Node(0), func(spec *testcluster.Spec) { spec.Tracer = ringcoreotel.Tracer(s.provider) })
			s.recorder.Reset()
			for i := range 40 {
				s.Must(parcel.Start(s.request("web"), n, fmt.Sprint("under a span ", i), 0))
				s.Must(parcel.Start(t.Context(), n, fmt.Sprint("without one ", i), 0))
			}
			s.AwaitIdle()
			counts := make(map[string]int)
			for _, span := range s.recorder.Ended() {
				counts[span.Name()]++
				if path := s.path(span.SpanContext()); path[0] != "web" && path[0] != "command shop/parcel" {
					t.Fatalf("%s: a span is at %q", sampler.Description(), path)
				}
			}
			if counts["pack"] == 0 || counts["pack"] != counts["command shop/parcel"] {
				t.Errorf("%s: %v", sampler.Description(), counts)
			}
		})
	}
}

func TestSpansHaveTheirKinds(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		remote := s.Client(client.Config{Tracer: ringcoreotel.Tracer(s.provider)})
		s.Must(parcel.Start(s.request("web"), typed.Client(remote), "p", 0))
		s.Must(remote.Put(s.request("web"), "b", []byte("k"), nil, client.WriteOptions{}))
		s.AwaitIdle()
		for name, want := range map[string]trace.SpanKind{
			"call shop":           trace.SpanKindClient,
			"call kv":             trace.SpanKindClient,
			"command shop/parcel": trace.SpanKindServer,
			"task shop/work":      trace.SpanKindConsumer,
		} {
			if got := s.want(1, "web", name)[0].SpanKind(); got != want {
				t.Errorf("%s is of the kind %s, want %s", name, got, want)
			}
		}
	})
}
