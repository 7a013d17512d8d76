package typed

import (
	"context"
	"errors"
	"strings"

	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/onetry"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes"
)

// TaskPolicy tells a node how to run the task that body names.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) TaskPolicy(body []byte) (taskcall.Policy, error) {
	f, err := m.lookUp(task, body)
	if err != nil {
		return policyOfMissing(f.header.Envelope), err
	}
	if try, isTry := onetry.Parse(f.header.Envelope.Head); isTry {
		return policyOfTry(*f.policyOfCall(), try), nil
	}
	return *f.policyOfCall(), nil
}

// TaskPolicies returns the policies of all tasks.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) TaskPolicies() (all []taskcall.Policy) {
	for i := range m {
		if m[i].kind == task {
			all = append(all, m[i].policy)
		}
	}
	return all
}

// policyOfMissing is for a task that this release lacks, and whose Retry is therefore unknown. A workflow's step or item
// waits for a release that has it, as a held run does. Otherwise a short rollback would fail and compensate the
// runs that are retrying through an outage.
func policyOfMissing(e header.Envelope) taskcall.Policy {
	const stepPrefix = "workflow." // of the tags of package workflow
	if e.Asked() && strings.HasPrefix(string(e.Name), stepPrefix) {
		return taskcall.Policy{Retry: taskcall.Retry{For: Forever}}
	}
	return taskcall.Policy{}
}

// RunTask runs the task that body names.
func (m Methods) RunTask(ctx context.Context, run Run, body []byte) ([]byte, error) {
	f, args, err := m.find(task, body)
	if err != nil {
		return nil, err
	}
	if f.takes.isJSON {
		unknown := f.takes.shape.Survey(args).Unknown
		if path := f.takes.ignored(args, unknown); path != "" {
			vnodes.WarnInTask(ctx, f.ignoring(path))
		}
	}
	e := f.header.Envelope
	wrapped := m.withArounds(f.Method)
	if try, isTry := onetry.Parse(e.Head); isTry {
		return wrapped.runTry(ctx, run, f.policyOfCall(), try, e, args)
	}
	return wrapped.task(ctx, run, e, args)
}

// TaskFailed implements vnodes.Tasker. A node calls it when the task encoded in body has failed permanently. It returns
// the encoded callback command that receives the failure: the callback of [Task.Ask], or else the task's Else. It
// returns nil if the task has neither.
func (m Methods) TaskFailed(run Run, body []byte, failure error) []byte {
	f, args, err := m.find(task, body)
	e := f.header.Envelope
	if _, isTry := onetry.Parse(e.Head); isTry {
		if f.Method != nil && f.policy.AtMostOnce {
			failure = Permanent(failure)
		}
		return failedTry(e.Head, failure)
	}
	if e.Asked() {
		return question.TaskFailed(e.Head, failure)
	}
	if err != nil || f.failed == nil {
		return nil
	}
	why := failure.Error()
	why = strings.ToValidUTF8(why[:min(len(why), maxFailureText)], "\ufffd")
	outcome := Failure{ID: run.ID, Attempts: run.Attempt, Error: why, Args: args, Canceled: e.Canceled && !e.Expired}
	outcome.MayHaveRun = errors.Is(failure, ErrMayHaveRun)
	outcome.Expired = errors.Is(failure, ErrExpired)
	cmd, _ := f.failed(outcome) // else the task is parked
	return cmd
}
