package stories

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestWorkflowCommands(t *testing.T) {
	trip := workflow.Workflow[none, none]{Service: "trips", Name: "trip", Overdue: time.Second}
	trips := workflow.Service("trips", trip.By(func(w *workflow.Run, _ none) (none, error) {
		if w.Key() == "broken" {
			panic("no such country")
		}
		return w.After(time.Hour).Wait()
	}))
	cfg := node.Config{Partitions: 8, Storage: "memory", Services: []ringcore.Service{trips, new(bank).wallets()}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		s.ok("workflow list trips", "no such runs")
		for _, key := range []string{"ann/1", "broken"} {
			s.ok("call trips trip " + key)
		}
		time.Sleep(2 * time.Second)

		first := s.ok("workflow list trips --limit 1", "ann/1", "running, overdue", "--after=")
		_, after, _ := strings.Cut(first, "--after=")
		for _, flag := range []string{"--after=" + after, "--state held"} {
			if said := s.ok("workflow list trips "+flag, "broken", "no such country"); strings.Contains(said, "ann/1") {
				t.Errorf("%s lists too much:\n%s", flag, said)
			}
		}
		s.ok("workflow list trips --workflow other", "no such runs")
		s.ok("workflow show trips ann/1", "timer", "due ")
		s.ok("workflow show trips broken -o json", `"state": "held"`)

		_, metrics := c.Request(c.Node(0), "GET", "/metrics", "")
		for _, kind := range []string{"run_held", "run_overdue"} { // as deploy/alerts.yaml has them
			c.Must(testcluster.Mentions(metrics, `ringcore_service_warnings_total{kind="`+kind+`"`))
		}

		s.ok("workflow cancel trips ann/1", "is canceled")
		s.ok("workflow kill trips ann/1", "is canceled")
		s.ok("workflow cancel trips broken", "is held", "cancel requested")
		s.exits(base.ExitRefused, "workflow cancel trips broken", "an earlier cancel")
		s.ok("workflow kill trips broken", "is killed")
		s.ok("workflow show trips broken", "error     killed")

		s.exits(base.ExitUsage, "workflow list trips --state stuck", "no state", "undoing")
		s.exits(base.ExitUsage, "workflow list wallets", "has no workflows")
		s.exits(base.ExitUsage, "workflow kill trips")
		s.exits(base.ExitFailed, "workflow cancel trips bob", "no such run")
	})
}

func TestTimeoutShowsAsOneInCommandsAndMetrics(t *testing.T) {
	trip := workflow.Workflow[none, none]{Service: "trips", Name: "trip", StopOnCancel: true, Timeout: time.Minute}
	book := typed.Task[none, none]{Service: "trips", Name: "book", Retry: typed.Retry{For: typed.Forever}}
	trips := workflow.Service("trips",
		trip.By(func(w *workflow.Run, _ none) (none, error) { return workflow.Do(w, book, none{}).Wait() }),
		book.By(func(context.Context, typed.Run, none) (none, error) { return none{}, errors.New("the hotel is silent") }))
	cfg := node.Config{Partitions: 8, Storage: "memory", Services: []ringcore.Service{trips}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		s.ok("call trips trip ann")
		time.Sleep(trip.Timeout + time.Second)

		const reason = "timed out at step 1 (task book), whose last error was: the hotel is silent"
		s.ok("workflow list trips", "canceled, timed out", reason)
		s.ok("workflow show trips ann", "canceled, timed out", reason, "last error: the hotel is silent")
		s.exits(base.ExitRefused, "workflow retry trips ann", "it has timed out")
		_, metrics := c.Request(c.Node(0), "GET", "/metrics", "")
		c.Must(testcluster.Mentions(metrics, `ringcore_service_warnings{kind="run_overdue"`,
			`outcome="timed_out",service="trips",workflow="trip"} 1`, `outcome="canceled",service="trips",workflow="trip"} 0`))
	})
}
