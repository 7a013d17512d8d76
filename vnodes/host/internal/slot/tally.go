package slot

import (
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/tally"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// endedRun is a call of Tx.CountRun that waits for its command's commit.
type endedRun struct {
	tally.Outcome
	earlier *endedRun
}

// CountRun implements bridge.Host.
func (t *txn) CountRun(workflow, outcome string) {
	t.command.ended = &endedRun{tally.Outcome{Service: t.v.Service.Name, Workflow: workflow, Name: outcome}, t.command.ended}
}

// countAtCommit has the runs that x has ended counted when it is acknowledged.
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

// MarkRun implements bridge.Host.
func (t *txn) MarkRun(workflow, state, method string, until time.Time) error {
	return t.withCalls(func(store calls.Store) error {
		return store.SetMark(t.owner(), calls.Mark{Workflow: workflow, State: state, Method: method, Until: hidden.Time(until)})
	})
}

// UnmarkRun implements bridge.Host.
func (t *txn) UnmarkRun() error {
	return t.withCalls(func(store calls.Store) error { return store.DeleteMark(t.owner()) })
}

func (w *watchedHost) CountRun(workflow, outcome string) {
	defer w.runner.Leave(w.runner.Enter())
	w.host.CountRun(workflow, outcome)
}

func (w *watchedHost) MarkRun(workflow, state, method string, until time.Time) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.MarkRun(workflow, state, method, until)
}

func (w *watchedHost) UnmarkRun() error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.UnmarkRun()
}

// TallyOf returns the figures of the method of svc that c calls. The calls of a vnode on bytes have no name.
func (v *Vnode) TallyOf(svc *service.Service, c *calls.Call) *tally.Method {
	name, _, ok := header.Method(c.Body)
	if _, typed := svc.Proto.(vnodes.Describer); !typed || !ok {
		name = nil
	}
	return v.env.Tally.Method(svc.Name, c.Kind.String(), name)
}

// TallyOfTask is TallyOf for a task of the vnode's own service.
func (v *Vnode) TallyOfTask(name string) *tally.Method {
	if _, typed := v.Service.Proto.(vnodes.Describer); !typed {
		name = ""
	}
	return v.env.Tally.Method(v.Service.Name, calls.Task.String(), []byte(name))
}

// Count adds the try to the node's figures. interrupted says that the node or a cancel has ended it.
func (t Try) Count(err error, interrupted bool) {
	if t.call.Kind != calls.Chore {
		t.v.TallyOf(t.v.Service, t.call).CountTry(t.result(err, interrupted), t.began, err)
	}
}

func (t Try) result(err error, interrupted bool) tally.Result {
	if err == nil {
		return tally.OK
	}
	_, busy := errors.AsType[*taskcall.BusyError](err)
	switch {
	case interrupted:
		return tally.Interrupted
	case busy && t.call.Kind == calls.Task, calls.Lacks(err):
		return tally.Postponed
	case question.IsRefusal(err):
		return tally.Refused
	}
	return tally.Failed
}
