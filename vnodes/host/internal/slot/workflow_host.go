package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/tally"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// The files workflow_*.go have all that the host does for package workflow alone:
//
//	workflow_host.go       counts the runs that end, and marks those that are stuck
//	workflow_tasks.go      wakes a run's tasks, and tells of their limits and tries
//	workflow_trace.go      keeps a run's commands in one trace
//	workflow_residents.go  keeps the functions of resident runs between their turns
//	workflow_roster.go     indexes the partition's runs for listings
//	workflow_watched.go    denies all of these to an abandoned handler

// workflowHost implements txstate.Workflows.
type workflowHost struct{ *commandTx }

// Workflows implements bridge.Writer.
func (t *commandTx) Workflows() txstate.Workflows { return workflowHost{t} }

// endedRun is a call of Tx.CountRun that waits for its command's commit.
type endedRun struct {
	tally.Outcome
	earlier *endedRun
}

// CountRun implements txstate.Tallies.
func (t workflowHost) CountRun(workflow, outcome string) {
	t.command.ended = &endedRun{tally.Outcome{Service: t.v.Service.Name, Workflow: workflow, Name: outcome}, t.command.ended}
}

// countAtCommit wraps x's reply, so that the runs that x has ended are counted only if the command succeeds.
func (x *running) countAtCommit() {
	if x.ended == nil {
		return
	}
	ended := x.ended // x is recycled before the reply
	board := x.v.env.Tally
	caller := x.r.Replier
	x.r.Replier = wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) {
		for run := ended; run != nil && code == wire.OK; run = run.earlier {
			board.CountRun(run.Outcome)
		}
		caller.Reply(code, epoch, body)
	})
}

// MarkRun implements txstate.Tallies.
func (t workflowHost) MarkRun(workflow, state, method string, until time.Time) error {
	return t.withCalls(func(store calls.Store) error {
		return store.SetMark(t.owner(), calls.Mark{Workflow: workflow, State: state, Method: method, Until: hidden.Time(until)})
	})
}

// UnmarkRun implements txstate.Tallies.
func (t workflowHost) UnmarkRun() error {
	return t.withCalls(func(store calls.Store) error { return store.DeleteMark(t.owner()) })
}
