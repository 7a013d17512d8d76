package stories

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestTaskWithOptionsAndBatchBetweenTriesBarARollback(t *testing.T) {
	mail := workflow.Workflow[struct{}, int]{Service: "mails", Name: "mail"}
	send := typed.Task[int, int]{Service: "mails", Name: "send"}
	onSend := func(context.Context, typed.Run, int) (int, error) { return 0, io.EOF }
	service := workflow.Service("mails", send.By(onSend), mail.By(func(w *workflow.Run, _ struct{}) (int, error) {
		task := send.With(typed.TaskOptions{Within: time.Minute, Retry: typed.Retry{FirstPause: time.Hour}})
		if w.Key() == "step" {
			return workflow.Do(w, task, 0).Wait()
		}
		outcomes, _ := workflow.Each(w, task, []int{0}, workflow.Pace{})
		return 0, outcomes[0].Err
	}))
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{service}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		const check = "cluster rollback-check --to 9"
		for _, key := range []string{"step", "batch"} {
			s.ok("call mails mail " + key)
			time.Sleep(2 * time.Second)
			s.exits(base.ExitRefused, check, "task-options: release 9 cannot handle 1 of")
			s.ok("service pending mails", "send", "EOF")
			time.Sleep(time.Minute)
			s.ok("workflow show mails "+key, "failed", "has not succeeded within 1m0s")
			s.ok(check, "is possible", "task-options=0")
		}
	})
}
