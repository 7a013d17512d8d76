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

func tile(state string) string { return find(".tile span", state) }

// TestConsoleRuns finds failed and retrying runs from the overview, and wakes, signals and cancels runs.
func TestConsoleRuns(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	var bankIsUp atomic.Bool
	invoice := workflow.Workflow[string, int]{Service: "billing", Name: "invoice"}
	discount := workflow.Signal[int]{Service: "billing", Name: "discount"}
	charge := typed.Task[int, int]{Service: "billing", Name: "charge"}
	billing := workflow.Service("billing", discount,
		charge.By(func(_ context.Context, _ typed.Run, cents int) (int, error) {
			if !bankIsUp.Load() {
				return 0, typed.RetryAfter(errors.New("the bank is closed"), time.Hour)
			}
			return cents, nil
		}),
		invoice.By(func(w *workflow.Run, way string) (int, error) {
			switch way {
			case "fails": // of which status does not warn
				return 0, errors.New("no address")
			case "charges":
				return workflow.Do(w, charge, 900).Wait()
			case "batch":
				outcomes, _ := workflow.Each(w, charge, []int{900}, workflow.Pace{})
				return 0, outcomes[0].Err
			}
			return discount.Next(w).Wait()
		}))
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{billing}})
	start := func(way string, runs int) {
		for i := range runs {
			must(t, invoice.Start(t.Context(), n, fmt.Sprint(way, "-", i), way))
		}
	}
	start("fails", 3)
	start("charges", 3)
	start("asks", 28)

	p := openBrowser(t).open(t, url(n))
	p.has(".hero-warn", "6 runs need attention")
	p.has(".ring", "1 replica each")
	p.visit("service?name=billing")
	p.has(".tile-bad", "3 failed")
	p.count(`[aria-label="Methods"] tbody tr`, 8)
	p.click(find("a", "Open the runs"))
	const runs = `[aria-label="List of runs"] tbody tr`
	p.has(runs+":nth-child(3)", "no address")
	p.has(runs+":nth-child(6)", "the bank is closed")
	p.has(runs+":nth-child(7)", "signal discount")
	p.has(".tiles", "31 running")

	bankIsUp.Store(true)
	p.click(tile("retrying"))
	p.count(runs, 3)
	p.click(find("button", "Wake"))
	p.count(runs, 2)
	p.click(one("input[name=page]"))
	p.click(find("button", "Wake selected…"))
	p.confirm("Wake 2 runs")
	p.has(".tiles", "3 completed")

	p.click(tile("all"))
	p.fill("input[name=key]", "ks-27")
	p.click(find("button", "Search"))
	p.count(runs, 1)
	p.click(find("a", "asks-27"))
	p.fill("textarea[name=value]", "1234")
	p.click(find("button", "Send the signal"))
	p.has(`[aria-label="Summary"]`, "Result1234")

	p.visit("runs")
	p.click(one("input[name=page]"))
	p.until("can cancel", "Boolean(window.cancelButton = "+find("button", "Cancel selected…")+")")
	p.click(find("button", "Select all 34 that match"))
	p.has(".selection", "All 34 selected")
	p.click("cancelButton") // it must not have become another button
	p.confirm("Cancel 27 runs")
	p.has(".tiles", "27 canceled")
	p.accessible("outcomes")

	bankIsUp.Store(false)
	start("batch", 1)
	p.has(".tiles", "1 retrying")
	p.visit("service?name=billing&pending=1")
	p.click(find("button", "Drop…"))
	p.confirm("Drop")
	p.has(".tile-bad", "4 failed")
	p.quiet("runs")
}
