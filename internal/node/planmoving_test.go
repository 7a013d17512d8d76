package node

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// TestPlanIsCommittedWhilePartitionsMove: somebody reads a plan while what was committed before goes on, and commits
// it. Another change that came in between still makes it another plan.
func TestPlanIsCommittedWhilePartitionsMove(t *testing.T) {
	proceed := make(chan struct{}, 1) // lets one transfer run
	defer close(proceed)
	n1 := testNode(t, Config{Name: "n1", Partitions: 16, Replicas: 1, Failpoint: func(p wire.Failpoint) error {
		if p == wire.SourceProposing {
			<-proceed
		}
		return nil
	}})
	limits := admin.Limits{In: 1, Out: 1}
	if _, err := n1.view.SetLimits(t.Context(), admin.LimitsRequest{Limits: limits}); err != nil {
		t.Fatal(err)
	}
	n2 := testNode(t, Config{Name: "n2", Join: []string{n1.Info().Addr}})
	moved := func(most int) func() error {
		return func() error {
			st := n1.core.Load().meta.State()
			if left := st.WaitingSteps(); len(st.Transfers) == 0 || left == 0 || left > most {
				return fmt.Errorf("%d steps are to begin", left)
			}
			return nil
		}
	}
	eventually(t, "partitions move", moved(16))
	stage := func(weight int) {
		t.Helper()
		if _, err := n1.view.Change(t.Context(), admin.ChangeRequest{Kind: "set", Node: "n1", Weight: &weight}); err != nil {
			t.Fatal(err)
		}
	}
	stage(2)
	read, err := n1.view.Plan(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	another := moved(n1.core.Load().meta.State().WaitingSteps() - 1)
	proceed <- struct{}{}
	eventually(t, "another partition has moved", another)
	stage(3)
	if err := n2.view.CommitPlan(t.Context(), read.Plan); !errors.Is(err, &wire.Error{Code: wire.Conflict}) {
		t.Fatalf("a plan that nobody has read was committed: %v", err)
	}
	stage(2)
	if err := n2.view.CommitPlan(t.Context(), read.Plan); err != nil {
		t.Fatal(err)
	}
	if left := n1.core.Load().meta.State().WaitingSteps(); left == 0 {
		t.Error("nothing moved any more when the plan was committed")
	}
}
