package console_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// review checks the page that is shown, and takes its pictures if those are asked for.
func review(p *page, name string) {
	p.accessible(name)
	p.quiet(name)
	p.size(390, 844)
	p.until(name+" fits on a phone", "document.documentElement.scrollWidth <= 390")
	if testenv.Update() {
		shoot(p, name)
	}
	p.size(1280, 900)
}

// TestConsoleLongTask finds the node and the note of running tasks, on a run's page and among the pending calls.
func TestConsoleLongTask(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	sync := workflow.Workflow[int, int]{Service: "polls", Name: "sync"}
	fetch := typed.Task[int, int]{Service: "polls", Name: "fetch", Heartbeat: time.Hour}
	polls := workflow.Service("polls",
		fetch.By(func(ctx context.Context, run typed.Run, page int) (int, error) {
			if run.Key == "step" && run.Attempt == 1 {
				return 0, errors.New("connection reset")
			}
			typed.Beat(ctx, fmt.Sprintf("<page %d of 40>", page))
			<-ctx.Done()
			return 0, ctx.Err()
		}),
		sync.By(func(w *workflow.Run, page int) (int, error) {
			if w.Key() == "step" {
				return workflow.Do(w, fetch, page).Wait()
			}
			_, err := workflow.Each(w, fetch, []int{1, 2, 3, 4, 5, 6, 7}, workflow.Pace{})
			return 0, err
		}))
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{polls}})
	must(t, sync.Start(t.Context(), n, "step", 12))
	must(t, sync.Start(t.Context(), n, "batch", 0))

	const steps = `[aria-label="Steps"] tbody tr`
	p := openBrowser(t).open(t, url(n))
	p.has("nav li:nth-child(2)", "Runs")
	p.visit("run?service=polls&key=step")
	p.has(steps, "runs on n1: <page 12 of 40> (last beat")
	p.has(steps, "1 try failed: connection reset")
	p.has(steps+" .badge", "running")
	review(p, "long-step")

	p.visit("service?name=polls&pending=1")
	p.has(`[aria-label="Pending calls"]`, "runs on n1: <page 12 of 40>")
	review(p, "long-pending")

	p.visit("run?service=polls&key=batch")
	p.count(steps+" .running b", 5)
	p.has(steps, "] runs on n1: <page ")
	review(p, "long-batch")
	p.click(one(steps + " .running a"))
	p.has(".hero", "n1 is up and serving")
}

// TestConsoleWarnings follows the overview's warnings to what they concern.
func TestConsoleWarnings(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	checkout := workflow.Workflow[int, int]{Service: "orders", Name: "checkout"}
	refund := workflow.Workflow[int, int]{Service: "orders", Name: "refund"}
	audit := typed.Command[int, int]{Service: "orders", Name: "audit"}
	broken := func(*workflow.Run, int) (int, error) { panic("no such article") }
	orders := workflow.Service("orders", checkout.By(broken), refund.By(broken),
		audit.By(func(tx *ringcore.Tx, _ int) (int, error) {
			tx.Warn(ringcore.Warning{Kind: "odd_total", Text: "the total is negative"})
			return 0, nil
		}))
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{orders}})
	for i := range 3 {
		must(t, checkout.Start(t.Context(), n, fmt.Sprint("cart-", i), 0))
	}
	must(t, refund.Start(t.Context(), n, `"odd" & key`, 0))
	_, err := audit.Do(t.Context(), n, "ann", 0)
	must(t, err)

	p := openBrowser(t).open(t, url(n))
	p.has(".reasons", "3 runs of checkout are held. One of them: ")
	p.has(".reasons", "1 run of refund is held: ")
	p.has(".reasons", "no such article")
	p.has(".reasons", "the total is negative. Last seen")
	p.count(".reasons li", 3)
	p.count(".reasons li:has(a)", 3)
	p.has(".health", "3 warnings")
	p.until("no warning has a raw ending", `!/last at|run_held|odd_total/.test(`+one(".reasons")+`.innerText)`)
	review(p, "warnings")

	p.click(find(".reasons a", "See the held runs"))
	p.count(`[aria-label="List of runs"] tbody tr`, 3)
	p.visit("overview")
	p.click(find(".reasons a", `Open the run "odd" & key`))
	p.has(".notice-bad", "no such article")
	p.visit("overview")
	p.click(find(".reasons a", "Look at the key"))
	p.until("the key's page opens", `location.hash === "#/service?name=orders&key=ann"`)

	var links []string // of the warnings that this node does not have, and of an older node's
	p.eval(`import("/console/warnings.js").then(({warningsOf, warningItem}) => import("/console/dom.js").then(({h, render}) => {
		const findings = [["tls", "n1", "n1: its certificate expires"], ["replicas", undefined, "two replicas"], ["queue", "n1", "service n1: the queue grows"],
			["handler", "n1", "the task … of service jobs in partition 3 has been running"]].map(([kind, subject, text]) => ({kind, subject, text}));
		const s = {members: [{name: "n1"}], findings, warnings: [...findings.map((f) => f.text.replace("…", '"copy"')), "service old has parked calls (1)"]};
		const box = document.createElement("div");
		render(box, h("p", null, warningsOf(s).map((w) => warningItem(s, w))));
		return [...box.querySelectorAll("a")].map((a) => a.hash);
	}))`, &links)
	want := "[#/node?name=n1 #/members #/service?name=n1&pending=1 #/service?name=jobs&pending=1 #/node?name=n1 #/service?name=old]"
	if fmt.Sprint(links) != want {
		t.Errorf("the links are %v, want %s", links, want)
	}
}
