package stories

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// kiosk is a service whose sales depend on a provider, which is down at first. A sale's key says how it goes.
type kiosk struct {
	up      atomic.Bool
	charged atomic.Int64
}

var sale = workflow.Workflow[int, string]{Service: "kiosk", Name: "sale"}

func (p *kiosk) service() ringcore.Service {
	pay := typed.Task[int, string]{Service: "kiosk", Name: "pay", Retry: typed.Retry{Tries: 1}}
	insist := typed.Task[int, string]{Service: "kiosk", Name: "insist", Retry: typed.Retry{For: time.Hour}}
	onPay := func(_ context.Context, run typed.Run, cents int) (string, error) {
		switch {
		case run.Key == "declined":
			return "", typed.NewError("card_declined", 402)
		case !p.up.Load():
			return "", errors.New("no connection")
		}
		p.charged.Add(int64(cents))
		return "receipt-1", nil
	}
	onSale := func(w *workflow.Run, cents int) (string, error) {
		switch w.Key() {
		case "parent":
			return workflow.Child(w, sale, "child", cents).Wait()
		case "patient":
			return workflow.Do(w, insist, 0).Wait()
		case "held", "hopeless":
			w.Undo(func() error { return workflow.Do(w, pay, 0).Err() })
		}
		return workflow.Do(w, pay, cents).Wait()
	}
	return workflow.Service("kiosk", sale.By(onSale), pay.By(onPay), insist.By(onPay), workflow.Signal[none]{Service: "kiosk", Name: "nod"})
}

func TestWorkflowRetryCommands(t *testing.T) {
	const plain = 1010 // more than a page
	p := new(kiosk)
	cfg := node.Config{Partitions: 8, Storage: "memory", Services: []ringcore.Service{p.service()}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		keys := []string{"declined", "held", "hopeless", "parent", "patient"}
		for i := range plain {
			keys = append(keys, fmt.Sprint("plain/", i))
		}
		for _, key := range keys {
			c.Must(sale.Start(t.Context(), c.Node(0), key, 25))
		}
		wantCharged := func(sales int64) {
			t.Helper()
			time.Sleep(10 * time.Second)
			if got := p.charged.Load(); got != 25*sales {
				t.Fatalf("%d sales are charged, want %d", got/25, sales)
			}
		}
		wantCharged(0)
		s.ok("workflow show kiosk plain/0", "failed, out of tries", "arguments 25", "no connection")
		s.ok("workflow show kiosk patient", "tries have failed: no connection")
		if said := s.ok("call kiosk sale.status plain/0"); strings.Contains(said, "args") {
			t.Errorf("the status that may be public has the arguments: %s", said)
		}
		s.ok("workflow skip-undo kiosk hopeless", "is failed")
		s.ok("workflow show kiosk hopeless", "skipped   Undo function 1")

		p.up.Store(true)
		s.ok("workflow retry kiosk --state held", "resumed")
		s.ok("workflow retry kiosk --state failed --workflow other", "no such runs")
		s.ok("workflow retry kiosk plain/0 --dry-run", "would be resumed")
		s.ok("workflow retry kiosk --state failed --dry-run", "1011", "it is a child", "nothing was changed")
		wantCharged(0)
		s.ok("workflow retry kiosk plain/0", "was resumed")
		s.exits(base.ExitRefused, "workflow retry kiosk held", "has been undone")
		s.ok("workflow retry kiosk held --afresh --dry-run", "would be started afresh", "step 1 (task pay), undone")
		s.exits(base.ExitRefused, "workflow retry kiosk --state failed", "1010", "  it has been undone", "cannot go on: 1")
		wantCharged(plain + 1)
		s.ok("workflow retry kiosk --state failed --afresh", "started afresh", "no step of it has run out of tries", "Undo functions was skipped")
		s.ok("workflow retry kiosk --state failed --afresh -o json", `"skipped": 2`)
		wantCharged(plain + 2)
		s.ok("workflow show kiosk held", "retries   2", `result    "receipt-1"`, `done: "receipt-1"`)
		s.ok("workflow retry kiosk held", "skipped: it is completed")

		s.ok("workflow free kiosk declined", "the key has no run now")
		s.exits(base.ExitFailed, "workflow show kiosk declined", "no such run")
		s.ok("call kiosk nod early")
		s.ok("workflow kill kiosk early", "the key has no run now")
		for _, wrong := range []string{"", " --state completed", " held --state held"} {
			s.exits(base.ExitUsage, "workflow retry kiosk"+wrong, "either a key")
		}
	})
}

func TestWorkflowWakeCommand(t *testing.T) {
	p := new(kiosk)
	cfg := node.Config{Partitions: 8, Storage: "memory", Services: []ringcore.Service{p.service()}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		c.Must(sale.Start(t.Context(), c.Node(0), "patient", 25))
		c.Skip(9 * time.Minute)
		s.ok("workflow wake kiosk patient", "steps and items: 1")
		time.Sleep(time.Second)
		p.up.Store(true)
		s.ok("workflow wake kiosk", "steps and items: 1, in runs: 1")
		time.Sleep(time.Second)
		s.ok("workflow show kiosk patient", "completed", "last error: no connection")
		s.ok("workflow wake kiosk", "no step or item")
		s.exits(base.ExitFailed, "workflow wake kiosk nobody", "no such run")
	})
}
