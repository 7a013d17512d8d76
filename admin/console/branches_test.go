package console_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow"
)

// TestConsoleWorkflowBranches wants each step under the one that began its branch, and indented by its depth.
func TestConsoleWorkflowBranches(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	trip := workflow.Workflow[struct{}, int]{Service: "trips", Name: "trip"}
	trips := workflow.Service("trips", trip.By(func(w *workflow.Run, _ struct{}) (int, error) {
		back := func() (int, error) { return 1, w.After(time.Hour).Err() }
		train := workflow.Go(w, "train", func() (int, error) {
			if err := w.After(10 * time.Millisecond).Err(); err != nil {
				return 0, err
			}
			return workflow.Go(w, "return", back).Wait()
		})
		workflow.Go(w, "ship", back)
		return train.Wait()
	}))
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{trips}})
	must(t, trip.Start(t.Context(), n, "holiday", struct{}{}))

	const steps = `[aria-label="Steps"] tbody tr`
	p := openBrowser(t).open(t, url(n))
	p.visit("runs")
	p.click(find("a", "holiday"))
	p.count(steps, 6)
	p.has(steps, "return")
	var got []string
	p.eval(`[...document.querySelectorAll(`+js(steps)+`)].map(row =>
		row.cells[0].innerText + " at depth " + row.querySelector(".call").style.getPropertyValue("--depth"))`, &got)
	want := []string{"1 at depth 0", "2 at depth 1", "5 at depth 1", "6 at depth 2", "3 at depth 0", "4 at depth 1"}
	if !slices.Equal(got, want) {
		t.Errorf("the steps are %q, want %q", got, want)
	}
	p.accessible("branches")
	p.quiet("branches")
}
