package console_test

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow"
)

// TestConsoleWorkflowSearch finds runs by label, state, workflow, start and parent, and acts only on those.
func TestConsoleWorkflowSearch(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	const hostile = "<img src=x onerror=alert(1)>\u202e\n"
	order := workflow.Workflow[string, struct{}]{Service: "orders", Name: "order"}
	parcel := workflow.Workflow[string, struct{}]{Service: "orders", Name: "parcel"}
	orders := workflow.Service("orders",
		order.By(func(w *workflow.Run, customer string) (struct{}, error) {
			w.Label("customer", customer)
			w.Label("region", "eu")
			if w.Key() == "sent" {
				return workflow.Child(w, parcel, "sent/parcel", customer).Wait()
			}
			return w.After(time.Hour).Wait()
		}),
		parcel.By(func(w *workflow.Run, customer string) (struct{}, error) {
			w.Label("customer", customer)
			return struct{}{}, nil
		}))
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{orders}})
	for key, customer := range map[string]string{"sent": "Acme Corp", "open": "Acme Corp", "other": "Acme", "odd": hostile} {
		must(t, order.Start(t.Context(), n, key, customer))
	}

	const runs = `[aria-label="List of runs"] tbody tr`
	p := openBrowser(t).open(t, url(n))
	search := func(field, text string) {
		p.fill("input[name="+field+"]", text)
		p.click(find("button", "Search"))
	}
	p.visit("runs")
	p.count(runs, 5)
	p.has(".labels a:is([href*=img])", `customer="<img src=x onerror=alert(1)>\u202e\n"`)
	p.count("main img", 0)
	p.accessible("labels")
	p.click(one(".labels a[href*=img]"))
	p.count(runs, 1)
	p.click(find("a", "odd"))
	p.has(`[aria-label="Summary"]`, "region=eu")
	p.click(find("a", "region=eu"))
	p.count(runs, 4)

	search("labels", "customer")
	p.shows("write each label as NAME=VALUE")
	p.count(runs, 0)
	search("labels", "customer=Acme Corp region=eu")
	p.count(runs, 2)
	search("labels", "customer=Acme Corp")
	p.count(runs, 3)
	p.choose("workflow", "order")
	p.count(runs, 2)
	p.click(tile("running"))
	p.count(runs, 1)
	p.click(one("input[name=page]"))
	p.click(find("button", "Cancel selected…"))
	p.confirm("Cancel 1 run")
	p.has(".tiles", "1 canceled")

	p.visit("runs")
	p.has(".tiles", "2 running")
	search("parent", "sent")
	p.count(runs, 1)
	p.has(runs, "sent/parcel")
	yesterday := time.Now().AddDate(0, 0, -1).Format("2006-01-02T15:04")
	for field, want := range map[string]string{"since": "1 all", "before": "0 all"} {
		p.visit("runs?parent=sent")
		p.eval(one("input[name="+field+"]")+".value = "+js(yesterday), nil)
		p.click(find("button", "Search"))
		p.until("the search is in the address", `location.hash.includes("`+field+`=")`)
		p.has(".tiles", want)
	}
	p.quiet("search")
}
