package data

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/runcalls"
)

func (a *app) workflowResult() *cobra.Command {
	cmd := base.Command("result SERVICE KEY", "Wait until a run has ended, and print its result", nil)
	cmd.RunE = a.withWorkflows(func(ctx context.Context, w workflows, key string) error {
		ctx, stop := a.limitWait(ctx, cmd, "the run has not ended")
		defer stop()
		run, err := a.awaitEnd(ctx, w, key)
		switch {
		case err != nil:
			return err
		case run.Problem != nil:
			return base.Failf(base.ExitFailed, "ringcore workflow show prints the run's steps",
				"the run is %s: %s %q", run.stateText(), run.Problem.Code, run.Problem.Detail)
		}
		return a.PrintJSON(run.Result)
	})
	cmd.Long = `Wait until the run has ended, and print its result as JSON. The exit code is 1 if
the run has failed, was cancelled or killed, or does not exist. The wait has no limit
unless you pass --timeout, after which the exit code is 6.

If another run replaces the key's run first, the command waits for that one. To get
the result of one particular run, pass its --execution.`
	cmd.Example = "  ringcore workflow result orders order-17\n  ringcore workflow result orders order-17 --timeout 5m"
	return cmd
}

// limitWait ends a wait at --timeout, if that is given. missing says what has then not happened.
func (a *app) limitWait(ctx context.Context, cmd *cobra.Command, missing string) (context.Context, context.CancelFunc) {
	if !cmd.Flags().Changed("timeout") {
		return context.WithCancel(ctx)
	}
	late := base.Failf(base.ExitTimeout, "raise --timeout, or leave it out to wait without a limit", "%s within %v", missing, a.Timeout)
	return context.WithTimeoutCause(ctx, a.Timeout, late)
}

// awaitEnd follows the run's status, which has the result as it was stored. The workflow's own query leaves out a zero value.
func (a *app) awaitEnd(ctx context.Context, w workflows, key string) (run runStatus, _ error) {
	r := w.request(http.MethodGet, "status", key)
	r.Query = nil
	err := a.followUntil(ctx, w, r, func(reply []byte) (bool, error) {
		run = runStatus{}
		err := json.Unmarshal(reply, &run)
		return !run.Ended.IsZero(), err
	})
	return run, err
}

// followUntil follows a query until isLast accepts a reply.
func (a *app) followUntil(ctx context.Context, w workflows, r base.Request, isLast func(reply []byte) (bool, error)) error {
	r.Header = http.Header{"Accept": {"text/event-stream, " + problem.ContentType}}
	s := eventStream{app: a, request: func() base.Request { return r }}
	done := false
	s.handle = func(e event) (_ bool, err error) {
		switch {
		case e.data == "":
			return false, nil
		case e.name == "problem":
			return false, a.unlessTransient(base.Refusal(new(http.Response), []byte(e.data)))
		}
		done, err = isLast([]byte(e.data))
		return done, err
	}
	if err := s.run(ctx, w.api); err != nil || done {
		return err
	}
	return context.Cause(ctx)
}

// unlessTransient returns a refusal that waiting will not mend. It notes any other.
func (a *app) unlessTransient(refusal error) error {
	if p, ok := errors.AsType[*base.ProblemError](refusal); ok && wire.CodeNamed(p.Code).Transient() {
		a.Note("%v", refusal)
		return nil
	}
	return refusal
}

// isAboutRun reports whether a query is the result or the status of a workflow's run.
func isAboutRun(s *admin.ServiceAPI, query string) bool {
	query = strings.TrimSuffix(query, runcalls.OnlySuffix)
	workflow, isResult := strings.CutSuffix(query, ".result")
	if !isResult {
		workflow, _ = strings.CutSuffix(query, ".status")
	}
	return workflow != query && s.Find("workflow.list", "coverage") != nil && s.Find(workflow+".cancel", "command") != nil
}

type runEnd struct{ ended, failed bool }

// endOfRun returns what a reply says of the end of a run; nothing if the method is not about one.
func (c *methodCall) endOfRun(reply []byte) runEnd {
	var run struct {
		Ended   json.RawMessage // a boolean in a result, and a time in a status
		Problem *cause
	}
	if !c.aboutRun || json.Unmarshal(reply, &run) != nil {
		return runEnd{}
	}
	return runEnd{ended: run.Ended != nil && string(run.Ended) != "false", failed: run.Problem != nil}
}
