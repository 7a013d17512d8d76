package stories

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/workflow"
)

func TestRunWithBranchesIsShownByBranchAndBarsARollback(t *testing.T) {
	trip := workflow.Workflow[struct{}, int]{Service: "trips", Name: "trip"}
	service := workflow.Service("trips", trip.By(func(w *workflow.Run, _ struct{}) (int, error) {
		leg := func() (int, error) {
			_ = w.After(time.Second).Err()
			return workflow.Go(w, "return", func() (int, error) { return 1, w.After(time.Minute).Err() }).Wait()
		}
		workflow.Go(w, "train", leg)
		return workflow.Go(w, "ship", leg).Wait()
	}))
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{service}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		s.ok("call trips trip a")
		time.Sleep(2 * time.Second)
		var rows []string
		for _, row := range regexp.MustCompile(`(?m)^ *(\d+) +([| ]*\w+) +(\S+)`).FindAllStringSubmatch(s.ok("workflow show trips a"), -1) {
			rows = append(rows, strings.Join(row[1:], " "))
		}
		const want = "1 branch train, 2 | timer -, 5 | branch return, 6 | | timer -, 3 branch ship, 4 | timer -, 7 | branch return, 8 | | timer -"
		if got := strings.Join(rows, ", "); got != want {
			t.Errorf("the steps are %s", got)
		}
		const check = "cluster rollback-check --to 9"
		s.exits(base.ExitRefused, check, "workflow-branches: release 9 cannot handle 1 of")
		time.Sleep(time.Minute)
		s.ok(check, "is possible", "workflow-branches=0")
	})
}
