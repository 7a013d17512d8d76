package stories

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/workflow"
)

func TestWorkflowListSearches(t *testing.T) {
	trip := workflow.Workflow[none, none]{Service: "trips", Name: "trip"}
	trips := workflow.Service("trips", trip.By(func(w *workflow.Run, _ none) (none, error) {
		switch w.Key() {
		case "rome":
			w.Label("customer", "acme")
			w.Label("query", "a=b,c")
			workflow.Child(w, trip, "hotel", none{})
		case "oslo":
			w.Label("customer", "\x1b[2J\nstate \u202e")
			return none{}, w.After(time.Hour).Err()
		}
		return none{}, nil
	}))
	cfg := node.Config{Partitions: 8, Storage: "memory", Services: []ringcore.Service{trips}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		s.ok("call trips trip rome")
		time.Sleep(2 * time.Minute)
		between := time.Now()
		s.ok("call trips trip oslo")

		for flags, want := range map[string]string{
			"--label customer=acme --label query=a=b,c --state completed": "rome",
			"--label customer=acme --workflow other":                      "",
			"--parent rome":                                               "hotel",
			"--since 1m":                                                  "oslo",
			"--before " + between.Format(time.RFC3339):                    "hotel rome",
			"--since " + between.AddDate(0, 0, -1).Format(time.DateOnly):  "hotel oslo rome",
		} {
			said := s.ok("workflow list trips " + flags)
			for _, key := range []string{"hotel", "oslo", "rome"} {
				if strings.Contains(said, key) != strings.Contains(want, key) {
					t.Errorf("%s must list %q:\n%s", flags, want, said)
				}
			}
		}
		const escaped = `customer="\x1b[2J\nstate \u202e"`
		s.ok("workflow list trips", "LABELS", `customer=acme query="a=b,c"`, escaped)
		s.ok("workflow show trips oslo", "labels    "+escaped)
		s.ok("cluster rollback-check --to 9", "is possible") // release 9 keeps the labels of open and ended runs

		s.exits(base.ExitUsage, "workflow list trips --label customer", "NAME=VALUE")
		s.exits(base.ExitUsage, "workflow list trips --label customer=", "lacks a name or a value")
		s.exits(base.ExitUsage, "workflow list trips --label a=1 --label a=2", "twice")
		s.exits(base.ExitUsage, "workflow list trips --since yesterday", "is no time")
		s.exits(base.ExitUsage, "workflow list trips --parent=", "is empty")
	})
}
