package workflow_test

import (
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestInternalSignalComesOnlyFromHandlers(t *testing.T) {
	approved := workflow.Signal[int]{Service: "flows", Name: "approved", Internal: true}
	approve := typed.Command[int, none]{Service: "flows", Name: "approve"}
	onApprove := func(tx *ringcore.Tx, n int) (none, error) {
		return none{}, approved.Command().Send(tx, string(tx.Key()), n)
	}
	fn := func(w *workflow.Run, _ int) (int, error) { return approved.Next(w).Wait() }
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		must(t, matches(approved.Send(t.Context(), s.Node(0), "a", 1), ringcore.ErrRefused))
		_, err := approve.Do(t.Context(), s.Node(0), "a", 2)
		must(t, err)
		s.wantResult("a", 2, nil)
	}, approved, approve.By(onApprove))
}
