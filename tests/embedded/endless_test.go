package embedded

import (
	"fmt"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/ringcore/ringcore/workflow"
)

func TestEndlessRunsGoOnInAnotherTrace(t *testing.T) {
	endless := workflow.Workflow[int, int]{Service: "shop", Name: "endless"}
	for name, again := range map[string]func(*workflow.Run, int) (int, error){
		"restart": func(_ *workflow.Run, left int) (int, error) { return endless.Restart(left) },
		"successor": func(w *workflow.Run, left int) (int, error) {
			workflow.Child(w, endless, fmt.Sprint(left), left)
			return 0, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateShop(t, 1, func(t *testing.T, s *shop) {
				first := s.request("checkout")
				s.Must(endless.Start(first, s.Node(0), "e", 210))
				time.Sleep(30 * time.Second)
				rounds := make(map[trace.TraceID]int)
				for _, span := range s.recorder.Ended() {
					switch {
					case span.Name() == "round":
						rounds[span.SpanContext().TraceID()]++
					case span.Name() != "checkout" && !span.Parent().IsValid():
						s.wantLink(span, "checkout")
					}
				}
				if len(rounds) != 2 || rounds[trace.SpanContextFromContext(first).TraceID()] != 200 {
					t.Errorf("rounds by trace: %v", rounds)
				}
			}, endless.By(func(w *workflow.Run, left int) (int, error) {
				if err := workflow.Do(w, work, "round").Err(); err != nil || left == 0 {
					return 0, err
				}
				return again(w, left-1)
			}))
		})
	}
}

func TestHeldAndOverdueRunsAddNoSpansWhileTheyWait(t *testing.T) {
	late := workflow.Workflow[bool, int]{Service: "shop", Name: "late", Overdue: time.Second}
	var program *shop
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		program = s
		s.bankDown.Store(true)
		s.Must(late.Start(s.request("checkout"), s.Node(0), "overdue", false))
		s.Must(late.Start(s.request("checkout"), s.Node(0), "held", true))
		time.Sleep(5 * time.Second)
		before := len(s.recorder.Ended())
		s.Skip(6 * time.Minute)
		added := make(map[string]int)
		for _, span := range s.recorder.Ended()[before:] {
			added[span.Name()]++
		}
		if len(added) > 0 {
			t.Errorf("runs that only wait have recorded %v", added)
		}

		s.bankDown.Store(false)
		s.Must(approve.Send(s.unsampled(), s.Node(0), "overdue", 0))
		s.Skip(2 * time.Minute)
		s.want(2, "checkout", "run shop/late", "task shop/work", "pack")
	}, late.By(func(w *workflow.Run, panics bool) (int, error) {
		switch {
		case !panics:
			approve.Next(w).Wait()
		case program.bankDown.Load():
			panic("oops")
		}
		return workflow.Do(w, work, "pack").Wait()
	}))
}
