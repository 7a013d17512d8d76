package workers

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
	"github.com/ringcore/ringcore/workflow"
)

// These stories are about the commands that a worker may call.

var (
	review   = workflow.Workflow[string, none]{Service: service, Name: "review"}
	approve  = workflow.Signal[none]{Service: service, Name: "approve", Internal: true}
	halfway  = workflow.Signal[none]{Service: service, Name: "halfway"}
	progress = typed.Command[none, none]{Service: service, Name: "workflow.progress", Internal: true} // an author's, despite its name
	refund   = typed.Command[none, none]{Service: service, Name: "refund", Internal: true}
	draft    = job{Service: service, Name: "job"}
	polish   = job{Service: service, Name: "polish"}
)

// reviews runs with a workflow that runs the task which its arguments name.
func reviews(t *testing.T, listed typed.Method, run func(s *shop)) {
	nothing := func(*ringcore.Tx, none) (none, error) { return none{}, nil }
	svc := workflow.Service(service, listed, polish.Remote(), approve, halfway, progress.By(nothing).Formerly("advance"), refund.By(nothing),
		review.By(func(w *workflow.Run, name string) (none, error) {
			return none{}, workflow.Do(w, job{Service: service, Name: name}, "x").Err()
		}))
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{svc}}, func(t *testing.T, c *testcluster.Cluster) {
		run(&shop{Cluster: c, t: t, task: draft, caller: typed.Client(c.Client(client.Config{}))})
	})
}

// tryOf starts a run with that task, and returns a function that sends commands as the task's try.
func (s *shop) tryOf(task job) func(command, args string, words ...string) {
	testcluster.Eventually(s.t, "the start", func() error { return review.Start(s.t.Context(), s.caller, task.Name, task.Name) })
	var assigned work.Assignment
	s.Must(json.Unmarshal([]byte(s.post("jobs/poll", fmt.Sprintf(`{"worker":"w","tasks":[%q]}`, task.Name), 200)), &assigned))
	number := 0
	return func(command, args string, words ...string) {
		s.t.Helper()
		number++
		body := fmt.Sprintf(`{"handle":%q,"number":%d,"command":%q,"args":%s}`, assigned.Tries[0].Handle, number, command, args)
		s.post("jobs/command", body, 200, words...)
	}
}

const (
	ran       = `"reply"`
	forbidden = `"code":"forbidden"`
)

func TestWorkerCannotCallRingcoresOwnCommands(t *testing.T) {
	reviews(t, draft.Remote(), func(s *shop) {
		call := s.tryOf(draft)
		for _, name := range []string{
			"workflow.kill", "workflow.answer", "workflow.cancel", "workflow.free", "workflow.trigger", "workflow.timeout", "ringcore.index",
			"workflow.kill.only", "workflow.free.only",
		} {
			call(name, "{}", forbidden, "Ringcore's own")
		}
		for _, name := range []string{"workflow.progress", "advance", "refund", "approve"} {
			call(name, "{}", ran)
		}
		call("review.send-or-start", `{"signal":"halfway","value":{},"args":"job"}`, ran)
		call("missing", "{}", "not_supported")
	})
}

func TestAllowListsAllThatAWorkerMayCall(t *testing.T) {
	sendOrStart, _ := workflow.SendOrStartCommand(halfway, none{}, review, "")
	reviews(t, draft.Remote().Allow(progress, sendOrStart).Allow(halfway.Command()), func(s *shop) {
		call := s.tryOf(draft)
		for _, name := range []string{"refund", "approve", "review", "review.cancel", "workflow.kill", "approve.only", "review.begin", "review.cancel.only"} {
			call(name, "{}", forbidden, "Allow", name)
		}
		for _, signal := range []string{`"signal":"approve"`, `"signal":"halfway","SIGNAL":"approve"`, `"signal":"refund"`, `"signal":1`} {
			call("review.send-or-start", `{`+signal+`,"value":{},"args":"job"}`, forbidden)
		}
		call("review.send-or-start", `{"signal":"halfway","value":{},"args":"job"}`, ran)
		for _, name := range []string{"workflow.progress", "advance", "halfway"} {
			call(name, "{}", ran)
		}
		status, err := review.Status().Do(s.t.Context(), s.caller, draft.Name, none{})
		s.Must(err)
		call("halfway.only", fmt.Sprintf(`{"execution":%q}`, status.Execution), ran)
		s.tryOf(polish)("workflow.progress", "{}", forbidden, "polish")
	})
}

func TestAllowHoldsForFromTask(t *testing.T) {
	task := declare(job{Retry: typed.Retry{Tries: 1}})
	simulate(t, 1, task, task.Remote().Allow(note), func(s *shop) {
		s.worker(worker.Config{}, func(ctx context.Context, _ typed.Run, _ string) (string, error) {
			if _, err := note.Once("a").FromTask(ctx, "half"); err != nil {
				return "", err
			}
			_, err := then.Once("b").FromTask(ctx, "made up")
			return "", err
		})
		s.order("k", order{})
		s.want(time.Second, "k", "note half", `failed…may not call "then"`)
	})
}

func TestAllowIsChecked(t *testing.T) {
	for want, listed := range map[string]typed.Method{
		"limits only workers":       draft.By(behaves).Allow(),
		`allows the command "note"`: draft.Remote().Allow(note),
	} {
		err := typed.Service(service, listed).New(0).(typed.Methods).CheckMethods()
		if err := testcluster.Mentions(err, want); err != nil {
			t.Error(err)
		}
	}
}
