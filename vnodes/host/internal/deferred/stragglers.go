package deferred

import (
	"cmp"
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// stragglerPatience is how long a task's failure waits for tries that were abandoned and still run.
const stragglerPatience = 30 * time.Minute

// awaitStragglers waits for the task's abandoned tries on all nodes, since whoever takes its failure may undo their work.
// It returns the outcome that replaces the failure, if one succeeds after all or this node stops first.
func (t *taskTry) awaitStragglers(patience time.Duration) *tasks.Outcome {
	var success *tasks.Outcome
	table := t.r.Tries
	nodes := append([]ring.NodeID{t.r.Node}, t.hosts...)
	backoff := system.Backoff{First: 10 * time.Millisecond, Limit: recheck}
	for began := time.Now(); time.Since(began) < patience; backoff.Sleep(table.Ctx) {
		answers := table.Ask(table.Ctx, nodes, t.stragglerQuestion())
		unanswered := len(answers) < len(nodes)
		nodes = nil
		for node, a := range answers {
			if a.Succeeded {
				success = &tasks.Outcome{Task: t.call, Succeeded: true, Then: a.Then}
			}
			if a.Executing {
				nodes = append(nodes, node)
			}
		}
		if table.Ctx.Err() != nil && (unanswered || len(nodes) > 0) {
			return cmp.Or(success, new(t.interrupted()))
		}
		if len(nodes) == 0 {
			return success
		}
	}
	t.r.Warnings.Raise(t.r.v.Service.Name, t.call.Key, vnodes.Warning{
		Kind: "task_still_runs", Subject: t.policy.Name,
		Text: "the task " + t.policy.Name + " counts as ended, though a try still runs and may yet take effect: have it return when its context ends",
	})
	return success
}

func (t *taskTry) stragglerSucceeded() bool {
	nodes := append([]ring.NodeID{t.r.Node}, t.hosts...)
	for _, a := range t.r.Tries.Ask(t.r.Tries.Ctx, nodes, t.stragglerQuestion()) {
		if a.Succeeded {
			return true
		}
	}
	return false
}

func (t *taskTry) stragglerQuestion() tries.Question {
	q := tries.Question{Partition: t.entry.Began, Task: t.entry.Task}
	if !t.call.Envelope().Canceled && !t.overdue { // else t has not run the task
		q.Latest = t.entry.Token
	}
	return q
}

// relayLateSuccess waits for the function of an abandoned try, and sends its success to the leader. This node may stop
// before awaitStragglers asks for it.
func (t *taskTry) relayLateSuccess() {
	patience := stragglerPatience
	if limit := t.timeLimit(); limit > 0 { // a leave waits no longer than for any other try
		patience = min(patience, limit-time.Since(t.began))
	}
	waiting, release := context.WithTimeout(t.r.Tries.Ctx, patience)
	defer release()
	then, succeeded := t.r.Tries.Abandon(waiting, t.entry)
	if !succeeded || !t.awaitOtherTries(waiting) {
		return
	}
	ctx, cancel := t.outlastStop()
	defer cancel()
	t.relayOutcome(ctx, &tasks.Outcome{Task: t.call, Succeeded: true, Late: t.retried.Load(), Then: then})
}

// awaitOtherTries waits until no node executes the task, since whoever takes its result may undo its work. It returns
// false if ctx ends first.
func (t *taskTry) awaitOtherTries(ctx context.Context) bool {
	for ctx.Err() == nil {
		q := tries.Question{Partition: t.r.Tries.Locate(t.entry, t.r.Config.Rings.Ring().Q()), Task: t.entry.Task}
		executing := false
		for _, a := range t.r.Tries.Ask(ctx, append(t.r.Transfers.Others(), t.r.Node), q) {
			executing = executing || a.Executing
		}
		if !executing {
			break
		}
		system.Sleep(ctx, recheck)
	}
	return ctx.Err() == nil
}
