package console_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// orders is a service whose workflow waits for a signal, overdraws an account, ships once it can, and then sleeps.
func orders(canShip *atomic.Bool) ringcore.Service {
	type none = struct{}
	order := workflow.Workflow[none, none]{Service: "orders", Name: "order"}
	approve := workflow.Signal[none]{Service: "orders", Name: "approve"}
	ship := typed.Task[none, none]{Service: "orders", Name: "ship", Retry: typed.Retry{For: time.Hour, MaxPause: time.Second}}
	return workflow.Service("orders", approve,
		ship.By(func(context.Context, typed.Run, none) (none, error) {
			if !canShip.Load() {
				return none{}, errors.New("no van")
			}
			return none{}, nil
		}),
		order.By(func(w *workflow.Run, _ none) (none, error) {
			if w.Key() == "broken" {
				panic("no such article")
			}
			_ = approve.Next(w).Err()
			_ = workflow.Call(w, typed.Command[deposit, int]{Service: "bank", Name: "add"}, "ann", deposit{-5}).Err()
			_ = workflow.Do(w, ship, none{}).Err()
			return w.After(time.Hour).Wait()
		}))
}

// TestConsoleWorkflow lists runs, watches one take its steps, cancels it, and kills another.
func TestConsoleWorkflow(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	var canShip atomic.Bool
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{bank(), orders(&canShip)}})
	ask(t, n, "v1/services/orders/order/broken", "{}")
	for i := range 26 {
		ask(t, n, fmt.Sprintf("v1/services/orders/order/o/%02d", i), "{}")
	}
	p := openBrowser(t).open(t, url(n)+"#/service?name=orders")
	usable := func(where string) {
		p.accessible(where)
		p.size(390, 844)
		p.until(where+" fits on a phone", "document.documentElement.scrollWidth <= 390")
		p.size(1280, 900)
	}
	const runs, steps, summary = `[aria-label="Runs"] tbody tr`, `[aria-label="Steps"] tbody tr`, `[aria-label="Summary"]`
	p.count(runs, 25)
	p.click(find("button", "Next runs"))
	p.count(runs, 2)
	usable("runs")

	p.click(find("a", "o/25"))
	p.has(steps, "awaited")
	ask(t, n, "v1/services/orders/approve/o/25", "{}")
	p.has(steps+":nth-child(2)", "overdrawn")
	p.has(steps+":nth-child(3)", "tries failed")
	p.has(steps+":nth-child(3)", "no van")
	usable("run")
	canShip.Store(true)
	p.has(steps+":nth-child(3)", "done")
	p.has(steps+":nth-child(4)", "due ")
	p.click(find("button", "Cancel…"))
	p.confirm("Cancel the run")
	p.has(steps+":nth-child(4) .badge", "canceled")
	p.has(summary, "canceled")

	p.click(find("a", "orders"))
	p.click(find("button", "held"))
	p.count(runs, 1)
	p.click(find("a", "broken"))
	p.has(".notice-bad", "no such article")
	p.click(find("button", "Kill…"))
	p.confirm("Kill the run")
	p.has(summary, "killed")
	p.count(".page-head button", 0)
	p.quiet("workflows")
}
