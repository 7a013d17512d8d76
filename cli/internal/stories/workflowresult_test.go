package stories

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// quizStory has a workflow that returns its argument after as many seconds. It fails for -1, and has a child for -2.
func quizStory(t *testing.T, nodes int, test func(*testing.T, *site)) {
	quiz := workflow.Workflow[int, int]{Service: "quiz", Name: "quiz", Rerun: true}
	errWrong := typed.NewError("wrong_answer", 422)
	service := workflow.Service("quiz", quiz.By(func(w *workflow.Run, n int) (int, error) {
		switch n {
		case -1:
			return 0, errWrong
		case -2:
			return workflow.Child(w, quiz, "child", 0).Wait()
		}
		return n, w.After(time.Duration(n) * time.Second).Err()
	}))
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{service}}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		test(t, &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg})
	})
}

func (s *site) beginQuiz(key, n string) (execution string) {
	s.t.Helper()
	var begun struct{ Execution string }
	s.Must(json.Unmarshal([]byte(s.ok("call quiz quiz.begin "+key+" -- "+n)), &begun))
	return begun.Execution
}

func TestWorkflowResultWaitsAndTellsOfAFailure(t *testing.T) {
	quizStory(t, 3, func(t *testing.T, s *site) {
		s.ok("call quiz quiz slow 30")
		s.exits(base.ExitTimeout, "workflow result quiz slow --timeout 5s", "has not ended within 5s")
		s.ok("call quiz quiz zero 0")
		for key, want := range map[string]string{"slow": "30\n", "zero": "0\n"} {
			if got := s.ok("workflow result quiz " + key); got != want {
				t.Errorf("the result of %s is %q", key, got)
			}
		}
		s.ok("call quiz quiz wrong -- -1")
		s.exits(base.ExitFailed, "workflow result quiz wrong", "is failed", "wrong_answer")
		s.exits(base.ExitFailed, "workflow result quiz absent", "no such run")

		s.ok("call quiz quiz long 40")
		outage := time.AfterFunc(10*time.Second, func() { s.Isolate(s.Node(0)) })
		defer outage.Stop()
		end := time.AfterFunc(30*time.Second, s.Heal)
		defer end.Stop()
		s.ok("workflow result quiz long", "40")
	})
}

func TestCallTellsOfARunsEnd(t *testing.T) {
	quizStory(t, 1, func(t *testing.T, s *site) {
		s.ok("call quiz quiz wrong -- -1")
		for _, query := range []string{"quiz.result", "quiz.status", "workflow.status"} {
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			said, code := s.run(ctx, s.words("call quiz "+query+" wrong --follow --limit 2")...)
			if ctx.Err() != nil || code != 0 || !strings.Contains(said, "wrong_answer") {
				t.Errorf("following %s has ended with %d, %v:\n%s", query, code, ctx.Err(), said)
			}
			stop()
		}
		s.ok("call quiz quiz.result wrong", "wrong_answer", "ringcore workflow result")
		s.ok("call quiz quiz slow 5")
		s.ok("call quiz quiz.result slow --follow --limit 2", `"ended":false`, `"value":5`)
	})
}

func TestWorkflowShowNamesTheParent(t *testing.T) {
	quizStory(t, 1, func(_ *testing.T, s *site) {
		s.ok("call quiz quiz mother -- -2")
		time.Sleep(time.Second)
		s.ok("workflow show quiz child", "parent    quiz mother")
	})
}

func TestWorkflowCommandsTakeAnExecution(t *testing.T) {
	quizStory(t, 1, func(_ *testing.T, s *site) {
		failed, completed := s.beginQuiz("a", "-1"), s.beginQuiz("a", "0")
		time.Sleep(time.Second)
		open := s.beginQuiz("a", "3600")
		s.ok("workflow show quiz a", "execution "+open, "past runs", failed, "wrong_answer", completed)
		s.ok("workflow show quiz a -o json", `"execution": "`+open, `"past": [`, failed)
		s.ok("workflow show quiz a --execution "+completed, "another run has replaced", "result    0")
		s.ok("workflow result quiz a --execution "+completed, "0")
		s.exits(base.ExitFailed, "workflow result quiz a --execution "+failed, "wrong_answer")
		for _, verb := range []string{"cancel", "kill", "retry", "retry --dry-run", "skip-undo", "wake"} {
			s.exits(base.ExitRefused, "workflow "+verb+" quiz a --execution "+failed, "another has replaced it")
			s.exits(base.ExitFailed, "workflow "+verb+" quiz a --execution 0123", "no run with the execution")
			s.exits(base.ExitUsage, "workflow "+verb+" quiz a --execution=", "is empty")
		}
		s.exits(base.ExitUsage, "workflow wake quiz --execution "+open, "one run of one key")
		s.ok("workflow retry quiz a --execution "+open, "skipped")
		s.ok("workflow free quiz a --execution "+failed, "is gone")
		s.ok("workflow cancel quiz a --execution "+open, "is canceled")
		s.ok("workflow free quiz a --execution " + open)
		s.exits(base.ExitFailed, "workflow show quiz a", "no such run", completed)
		s.exits(base.ExitFailed, "workflow show quiz a -o json", `"past": [`)
		s.ok("workflow free quiz a")
		s.exits(base.ExitFailed, "workflow result quiz a --execution "+completed, "no run with the execution")
	})
}
