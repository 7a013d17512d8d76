package deferred

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// A worker's try that was given up has no stand-in any more, and the task's next try may have one already. So the node that
// gets its success does a stand-in's part, and the leader checks the token in the command that takes the task's record.

// finishTime is how long the service's codecs may take for a late result.
const finishTime = 10 * time.Second

// StoreLateSuccess implements exchange.Host.
func (d *Part) StoreLateSuccess(ctx context.Context, claim exchange.Claim, result taskcall.Value) error {
	svc, task, err := d.locate(claim)
	if err != nil {
		return err
	}
	receipt, err := d.relayForWorker(ctx, claim, tasks.Relay{Late: &tasks.LateSuccess{Fetch: true}})
	if err != nil || !receipt.Lost {
		return err
	}
	task.Body = receipt.Task
	finished := d.finishLate(svc, &task, result)
	switch {
	case finished.Failure != nil && !finished.Failure.Final(), calls.Lacks(finished.Err): // another time or node may do
		return finished.Err
	case finished.Err != nil: // that is a late failure
		d.env.Log.Warn("late result of a worker's try dropped", "service", svc.Name, "err", finished.Err)
		return nil
	}
	_, err = d.relayForWorker(ctx, claim, tasks.Relay{Late: &tasks.LateSuccess{Then: finished.Reply}})
	return err
}

// finishLate has the service turn a result into the command that takes it.
func (d *Part) finishLate(svc *service.Service, task *calls.Call, result taskcall.Value) contain.Result {
	declarer, ok := svc.Proto.(taskcall.RemoteDeclarer)
	if !ok {
		return contain.Result{Err: errLacksTask}
	}
	ctx := bridge.WithWarn(d.env.Ctx, func(w bridge.Warning) { d.env.Warnings.Raise(svc.Name, task.Key, vnodes.Warning(w)) })
	p := d.env.Config.Rings.Ring().Locate(task.Bucket, task.Key)
	call := env.TaskCall(ctx, svc, p, task)
	call.Limit = finishTime
	finish := func() ([]byte, error) { return finishRemote(ctx, declarer.Remotely(), task.Body, result, nil) }
	return d.env.Handlers.Run(&call, contain.HandlerFunc(func(*contain.Runner) ([]byte, error) { return d.env.Guard(svc, p, finish) }))
}
