package workflow_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/workflow"
)

func TestDeadlineThatPassesInAnOutageWarns(t *testing.T) {
	testenv.Long(t)
	const warning = "may have ended in time"
	fn := func(w *workflow.Run, seconds int) (int, error) {
		deadline := w.After(5 * time.Second)
		first, err := w.First(workflow.Do(w, nap, 100*seconds), deadline)
		if first == deadline {
			return -1, nil
		}
		return 1, err
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("slow", 6)
		s.wantResult("slow", -1, nil)
		s.Skip(time.Minute)
		if all := strings.Join(s.Warnings(), "\n"); strings.Contains(all, warning) {
			t.Fatalf("an ordinary timeout warns: %s", all)
		}

		s.start("quick", 2)
		n := s.Node(0)
		s.Kill(n)
		time.Sleep(20 * time.Second) // the outage
		s.Restart(n)
		s.wantResult("quick", -1, nil)
		s.wantWarning(warning)
	}, nap.By(onNap))
}
