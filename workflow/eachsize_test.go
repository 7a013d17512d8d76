package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestBatchDropsResultsBeyondItsRoom(t *testing.T) {
	testenv.Soak(t, "batches")
	const size = 1_000_000
	render := typed.Task[int, string]{Service: "flows", Name: "render"}
	countsDropped := func(w *workflow.Run, n int) (dropped int, _ error) {
		outcomes, err := workflow.Each(w, render, upTo(n), workflow.Pace{})
		for _, o := range outcomes {
			if errors.Is(o.Err, workflow.ErrResultDropped) {
				dropped++
			} else if len(o.Value) != size {
				return 0, fmt.Errorf("an outcome has %d bytes and the error %v", len(o.Value), o.Err)
			}
		}
		return dropped, err
	}
	tell(t, 1, countsDropped, func(t *testing.T, s story) {
		s.start("a", workflow.MaxBatchBytes/size+2)
		s.wantResult("a", 2, nil)
		s.wantWarning("has dropped results")
	}, render.By(func(context.Context, typed.Run, int) (string, error) { return strings.Repeat("x", size), nil }))
}

func TestBatchBench(t *testing.T) {
	testenv.Bench(t, "batches")
	const goal = 12
	send := typed.Task[string, int]{Service: "flows", Name: "send"}
	sendsAll := func(w *workflow.Run, n int) (int, error) {
		addresses := make([]string, n)
		for i := range addresses {
			addresses[i] = fmt.Sprintf("customer-%06d@example.com", i)
		}
		return sumOf(workflow.Each(w, send, addresses, workflow.Pace{AtOnce: 100}))
	}
	cfg := config(flow.By(sendsAll), send.By(func(context.Context, typed.Run, string) (int, error) { return 1, nil }))
	cost := func(items int) (cpu time.Duration) {
		t.Run(fmt.Sprint(items), func(t *testing.T) {
			s := story{ringcoretest.Start(t, 1, cfg), t}
			before := system.CPUTime()
			s.start("a", items)
			s.wantResult("a", items, nil)
			cpu = system.CPUTime() - before
			t.Logf("%v of CPU, %v for each item", cpu.Round(time.Millisecond), cpu/time.Duration(items))
		})
		return cpu
	}
	items := testenv.Count(t, 100_000)
	smallBefore := cost(items / 10)
	large := cost(items)
	smallAfter := cost(items / 10)
	ratio := 2 * float64(large) / float64(smallBefore+smallAfter)
	t.Logf("ten times the items cost %.1f times the CPU; the goal is at most %d", ratio, goal)
	if ratio > goal && !testenv.Soft() {
		t.Fail()
	}
}
