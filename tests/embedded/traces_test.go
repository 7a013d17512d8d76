package embedded

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/ringcore/ringcore/admin/ringcoreotel"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestRunIsOneTrace(t *testing.T) {
	simulateShop(t, 3, func(t *testing.T, s *shop) {
		s.bankDown.Store(true)
		s.Must(order.Start(s.request("checkout"), s.Node(0), "o", 0))
		leader := s.LeaderOf("shop", "", "o")
		n := s.Others(leader)[0]
		s.Kill(leader)
		time.Sleep(5 * time.Second)
		s.Must(approve.Send(s.request("approval"), n, "o", 0))
		_, err := order.Result(t.Context(), n, "o")
		s.WantError(err, "the bank is down")

		const run = "run shop/order"
		for _, try := range s.want(2, "checkout", run, "task shop/work", "charge") {
			for _, span := range s.recorder.Ended() {
				if span.SpanContext().Equal(try.Parent()) {
					s.wantAttributes(span, "status=Error", "ringcore.error=the bank is down")
				}
			}
		}
		s.bankDown.Store(false)
		s.Must(order.Retry(s.request("operator"), n, "o"))
		_, err = order.Result(t.Context(), n, "o")
		s.Must(err)
		_, err = order.Status().Do(t.Context(), n, "o", struct{}{})
		s.Must(err)
		s.Skip(2 * time.Minute)

		s.wantAttributes(s.want(1, "checkout", "vnode command", run)[0], "ringcore.run=o")
		s.wantLink(s.want(1, "checkout", run, "event shop/approve")[0], "approval")
		s.want(1, "checkout", run, "timer shop/workflow.answer")
		s.want(1, "checkout", run, "message shop/workflow.child", "run shop/parcel", "task shop/work", "pack")
		s.want(2, "checkout", run, "task shop/work", "item")
		s.wantAttributes(s.want(1, "checkout", run, "run failed shop/order")[0], "status=Error")
		s.wantLink(s.want(1, "checkout", run, "event shop/workflow.retry")[0], "operator")
		s.want(3, "checkout", run, "task shop/work", "charge")
		s.wantAttributes(s.want(1, "checkout", run, "run completed shop/order")[0], "status=Unset")
		for _, name := range []string{"timer shop/workflow.forget", "event shop/workflow.forget", "event shop/order.status"} {
			s.want(0, "", name)
		}
	})
}

func TestRunKeepsItsTraceThroughANodeWithoutTracer(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		s.Must(order.Start(s.request("checkout"), s.Node(0), "o", 0))
		s.Must(doomed.Start(s.request("mistake"), s.Node(0), "d", 0))
		n := s.Restart(s.Node(0), func(spec *testcluster.Spec) { spec.Tracer = nil })
		s.Must(approve.Send(t.Context(), n, "o", 0))
		n = s.Restart(n, func(spec *testcluster.Spec) { spec.Tracer = ringcoreotel.Tracer(s.provider) })
		s.Must(doomed.Cancel(s.unsampled(), n, "d"))
		time.Sleep(10 * time.Second)
		s.want(1, "checkout", "charge")
		s.want(1, "mistake", "run shop/doomed", "task shop/work", "refund")
		s.wantAttributes(s.want(1, "mistake", "run canceled shop/doomed")[0], "status=Unset", "error.type=canceled")
	})
}

func TestRunLinksToAnEarlySignalAndShowsItsHold(t *testing.T) {
	simulateShop(t, 1, func(_ *testing.T, s *shop) {
		s.Must(approve.Send(s.request("approval"), s.Node(0), "b", 0))
		s.Must(broken.Start(s.request("checkout"), s.Node(0), "b", 0))
		time.Sleep(5 * time.Second)
		s.wantLink(s.want(1, "checkout", "run shop/broken")[0], "approval")
		s.wantAttributes(s.want(1, "checkout", "run held shop/broken")[0], "status=Error")
	})
}

func TestLongRunKeepsItsTraceAndEndlessTimerGetsAnother(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		s.Must(parcel.Start(s.request("checkout"), s.Node(0), "p", 139))
		_, err := parcel.Result(t.Context(), s.Node(0), "p")
		s.Must(err)
		s.want(140, "checkout", "run shop/parcel", "task shop/work", "pack")

		first := s.request("clock")
		_, err = tick.Do(first, s.Node(0), "t", 260)
		s.Must(err)
		time.Sleep(10 * time.Second)
		ticks := make(map[trace.TraceID]int)
		for _, span := range s.recorder.Ended() {
			if span.Name() == "timer shop/tick" {
				ticks[span.SpanContext().TraceID()]++
			}
		}
		if len(ticks) != 2 || ticks[trace.SpanContextFromContext(first).TraceID()] != 254 {
			t.Errorf("ticks by trace: %v", ticks)
		}
	})
}

func TestOnlyScheduledRunsBeginTracesAtRest(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		time.Sleep(2*time.Minute + 10*time.Second)
		s.Request(s.Node(0), "GET", "/metrics", "")
		s.Request(s.Node(0), "GET", "/v1/cluster/status", "")
		runs := 0
		for _, span := range s.recorder.Ended() {
			switch {
			case span.Parent().IsValid():
			case span.Name() == "run shop/parcel":
				runs++
			default:
				t.Errorf("%s has begun a trace", span.Name())
			}
		}
		s.want(max(runs, 2), "run shop/parcel", "pack")
	}, parcel.On(workflow.Schedule{Name: "often", Cron: "* * * * *"}, func(time.Time) int { return 0 }))
}

func TestCallsAreChildrenOfTheirContexts(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		n := s.Node(0)
		remote := typed.Client(s.Client(client.Config{Tracer: ringcoreotel.Tracer(s.provider)}))
		handler := n.PublicHandler(func(*http.Request) (string, error) { return "ann", nil })
		post := func(ctx context.Context) {
			r := httptest.NewRequestWithContext(ctx, "POST", "/v1/services/shop/buy/k", strings.NewReader("-1"))
			r.Header.Set("Traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01") // a middleware has read it
			handler.ServeHTTP(httptest.NewRecorder(), r)
		}
		s.inTask = func(ctx context.Context) { stock.Do(ctx, n, "k", 0) }

		s.recorder.Reset()
		post(s.unsampled())
		s.Must(parcel.Start(s.unsampled(), n, "local", 0))
		s.Must(parcel.Start(s.unsampled(), remote, "remote", 0))
		s.AwaitIdle()
		for _, span := range s.recorder.Started() {
			t.Errorf("%s is recorded for a caller that is not sampled", span.Name())
		}

		const command = "command shop/buy"
		for parent, on := range map[string]typed.Caller{"web": n, "call shop": remote} {
			buy.Do(s.request("web"), on, "k", 1)
			span := s.want(1, "web", parent, command)[0]
			s.wantAttributes(span, "ringcore.service=shop", "ringcore.method=buy", "error.type=sold_out", "status=Unset")
			s.recorder.Reset()
		}
		post(s.request("web"))
		span := s.want(1, "web", "web", "HTTP POST /v1/services/", command)[0]
		s.wantAttributes(span, "status=Error", "ringcore.error=the till is stuck")

		s.recorder.Reset()
		mounted := n.AdminHandler("/ops/", func(*http.Request) (string, string, error) { return "ann", "admin", nil })
		r := httptest.NewRequestWithContext(s.request("console"), "POST", "/ops/v1/services/shop/buy/k", strings.NewReader("1"))
		mounted.ServeHTTP(httptest.NewRecorder(), r)
		s.want(1, "console", "console", "HTTP POST /v1/services/", command)

		s.Must(parcel.Start(t.Context(), n, "p", 0))
		s.AwaitIdle()
		s.want(1, "command shop/parcel", "task shop/work", "pack", "query shop/stock")
	})
}
