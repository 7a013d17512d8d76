package workflow_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestCopyOfATaskWithOtherOptionsWarns(t *testing.T) {
	type task = typed.Task[int, int]
	declared := task{Service: "flows", Name: "fetch", Timeout: time.Hour, Heartbeat: time.Minute, Retry: typed.Retry{Tries: 5}}
	fetch := declared.By(func(context.Context, typed.Run, int) (int, error) { return 1, nil }).Formerly("load")
	begin := typed.Command[none, none]{Service: "flows", Name: "begin"}
	for _, c := range []struct {
		copied  task
		ignored string
	}{
		{declared, ""},
		{task{Name: "fetch"}, ""},
		{declared.With(typed.TaskOptions{Timeout: time.Second}), ""},
		{task{Name: "fetch", Timeout: time.Hour}, ""},
		{task{Name: "fetch", Timeout: time.Second, Retry: typed.Retry{Tries: 1}}, "Timeout and Retry"},
		{task{Name: "load", Heartbeat: time.Second}, "Heartbeat"},
	} {
		c.copied.Service = "flows"
		fn := func(w *workflow.Run, _ int) (int, error) {
			if w.Key() == "batch" {
				return sumOf(workflow.Each(w, c.copied, []int{0}, workflow.Pace{}))
			}
			return workflow.Do(w, c.copied, 0).Wait()
		}
		onBegin := func(tx *ringcore.Tx, _ none) (none, error) { return none{}, c.copied.Start(tx, 0) }
		tell(t, 1, fn, func(t *testing.T, s story) {
			for _, key := range []string{"step", "batch"} {
				s.start(key, 0)
				s.wantResult(key, 1, nil)
			}
			_, err := begin.Do(t.Context(), s.Node(0), "entity", none{})
			must(t, err)
			status, err := s.Node(0).Admin().Status(t.Context())
			must(t, err)
			all := strings.Join(status.Warnings, "\n")
			named := strings.Contains(all, `"fetch" was started from a copy with another `+c.ignored+",") && strings.Contains(all, "the task's With")
			if c.ignored == "" && all != "" || c.ignored != "" && !(named && strings.Contains(all, "task_option_ignored: 3")) {
				t.Errorf("with %+v, status says %q", c.copied, all)
			}
		}, fetch, begin.By(onBegin))
	}
}
