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

// stragglerPatience is how long the handling of a task's failure waits for stragglers: earlier tries that were
// abandoned because they did not return in time, and that still run.
const stragglerPatience = 30 * time.Minute

// awaitStragglers waits for the task's abandoned tries on all nodes, because the handler of the task's failure may
// compensate for their work, and must not race with them. It returns nil if the failure stands. Otherwise it returns
// the outcome to use instead: a straggler's success, or an interruption if this node stops first.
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
				success = &tasks.Outcome{Succeeded: true, Then: a.Then}
			}
			if a.Executing {
				nodes = append(nodes, node)
			}
		}
		if table.Ctx.Err() != nil && (unanswered || len(nodes) > 0) {
			return cmp.Or(success, new(interruption()))
		}
		if len(nodes) == 0 {
			return success
		}
	}
	t.warnOfStraggler()
	return success
}

func (t *taskTry) warnOfStraggler() {
	t.r.Warnings.Raise(t.r.v.Service.Name, t.call.Key, vnodes.Warning{
		Kind: "task_still_runs", Subject: t.policy.Name,
		Text: "the task " + t.policy.Name + " counts as ended, though a try still runs and may yet take effect: have it return when its context ends",
	})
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
	if !t.call.Envelope().Canceled && !t.overdue { // a cancelled or overdue try has not called the task's function
		q.Latest = t.entry.Token
	}
	return q
}

// relayLateSuccess waits for the function of an abandoned try to return. If that succeeds after all, it sends the
// result to the leader. Waiting for a later try's awaitStragglers to ask would lose the result if this node stops
// first.
func (t *taskTry) relayLateSuccess() {
	patience := stragglerPatience
	if limit := t.timeLimit(); limit > 0 { // delay a node that leaves the cluster no longer than any other try would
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

// awaitOtherTries waits until no node executes the task, because the handler of its result may compensate for its work,
// and must not race with a try. It returns false if ctx ends first.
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
