package stories

import (
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestWorkflowRequestWaitsForTheReply(t *testing.T) {
	till := workflow.Workflow[struct{}, int]{Service: "tills", Name: "till"}
	add := workflow.Request[int, int]{Service: "tills", Name: "add"}
	service := workflow.Service("tills", add, till.By(func(w *workflow.Run, _ struct{}) (total int, _ error) {
		for {
			r, err := add.Next(w).Wait()
			switch {
			case err != nil, r.Args == -2:
				return total, err
			case r.Args == -1:
				r.Reply(w, 0, typed.NewError("no_change", 422))
				continue
			}
			total += r.Args
			r.Reply(w, total, w.After(time.Duration(r.Args)*time.Second).Err())
		}
	}))
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{service}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		s.exits(base.ExitFailed, "workflow request tills add a 1", "no such run")
		begun, err := till.Begin(t.Context(), c.Node(0), "a", struct{}{})
		c.Must(err)
		s.ok("workflow request tills add a", "0")
		s.ok("workflow request tills add a --execution "+begun.Execution, "0")
		s.ok("workflow request tills add a 40 --execution "+begun.Execution, "40")
		s.exits(base.ExitFailed, "workflow request tills add a 1 --execution 0123456789abcdef", "no run with the execution")
		s.exits(base.ExitFailed, "workflow request tills add a -- -1", "no_change")
		s.exits(base.ExitUsage, "workflow request tills till a", "has no request")
		s.exits(base.ExitUsage, "workflow request tills add a seven", "no JSON")

		const slow, check = "workflow request tills add a 60 --idempotency-key slow", "cluster rollback-check --to 9"
		s.exits(base.ExitTimeout, slow+" --timeout 5s", "the request was stored, but the wait for its reply has ended: the run has not replied within 5s")
		s.exits(base.ExitRefused, check, "workflow-executions: release 9 cannot handle 1 of")
		s.ok(slow, "100")
		s.ok(check, "is possible")
		s.exits(base.ExitFailed, "workflow request tills add a -- -2", "no_reply")
	})
}

// A script would take the exit code of a refusal for proof that nothing was stored.
func TestWorkflowRequestThatWasStoredIsNotRefused(t *testing.T) {
	till := workflow.Workflow[struct{}, int]{Service: "tills", Name: "till"}
	add := workflow.Request[int, int]{Service: "tills", Name: "add"}
	sleeps := till.By(func(w *workflow.Run, _ struct{}) (int, error) { return 0, w.After(time.Hour).Err() })
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{workflow.Service("tills", add, sleeps)}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		c.Must(till.Start(t.Context(), c.Node(0), "a", struct{}{}))
		var caller sync.WaitGroup
		defer caller.Wait()
		caller.Go(func() {
			said, code := s.run(t.Context(), s.words("workflow request tills add a 1 --timeout 5m")...)
			if err := testcluster.Mentions(said, "was stored", "not_supported"); err != nil || code != base.ExitTimeout {
				t.Errorf("the exit code is %d: %s", code, said)
			}
		})
		time.Sleep(2 * time.Second)
		for _, n := range c.Nodes()[1:] {
			c.Stop(n)
			c.Restart(n, testcluster.Services(workflow.Service("tills", sleeps)))
		}
	})
}
