package workflow_test

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow"
)

func TestRunsThatEndTogetherAreRemovedTogether(t *testing.T) {
	const runs, poll = 10, 10 * time.Millisecond
	for keep, want := range map[time.Duration]struct {
		delay    time.Duration
		removals int
	}{
		2 * time.Second:        {delay: time.Second, removals: 2},
		900 * time.Millisecond: {removals: runs},
	} {
		brief := workflow.Workflow[int, int]{Service: "flows", Name: "brief", Keep: keep}
		tell(t, 1, readsOne, func(t *testing.T, s story) {
			keys := neighbours()
			due := make(map[string]time.Time)
			for range runs {
				key := keys()
				must(t, brief.Start(t.Context(), s.Node(0), key, 0))
				status, err := brief.Status().Do(t.Context(), s.Node(0), key, none{})
				must(t, err)
				due[key] = status.Ended.Add(keep)
				time.Sleep(5 * poll)
			}
			removals := make(map[int]bool)
			for round := 0; len(due) > 0; round++ {
				for key, at := range due {
					_, err := brief.Status().Do(t.Context(), s.Node(0), key, none{})
					gone, late := errors.Is(err, ringcore.ErrNotFound), s.Now().Sub(at)
					if gone && late < -time.Millisecond || late > want.delay+3*poll {
						t.Fatalf("%v after a Keep of %v, the status of a run gives %v", late, keep, err)
					}
					if gone {
						removals[round] = true
						delete(due, key)
					}
				}
				time.Sleep(poll)
			}
			if len(removals) > want.removals {
				t.Errorf("with a Keep of %v, the runs were removed at %d times", keep, len(removals))
			}
		}, brief.By(func(*workflow.Run, int) (int, error) { return 0, nil }))
	}
}
