package deferred

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// tasksAtOnce is how many tasks of a partition run at a time.
const tasksAtOnce = 16

// maxFailed is the longest command that takes a task's failure; with a longer one the task is parked. It has room for
// the longest arguments in base64, and the error.
const maxFailed = hidden.MaxBody * 3 / 2

// tasks is the tasks that a runner has started since its replica last began to lead.
type tasks struct {
	ctx      context.Context
	cancel   context.CancelFunc
	running  map[uint64]bool // by Identity, until a step has taken the outcome
	outcomes []hidden.Outcome
	next     uint64    // when the next task is due; 0 if none waits
	checked  time.Time // the last step

	cancels map[string]context.CancelFunc // by the key of the task's record: see contextOf
}

// outcome is the end of one of some tasks.
type outcome struct {
	hidden.Outcome
	of *tasks
}

// startTasks takes over what a step has done about tasks.
func (r *runner) startTasks(s *hidden.Step) {
	if r.tasks == nil {
		if len(s.Start) == 0 {
			return
		}
		r.tasks = &tasks{running: make(map[uint64]bool)}
		r.tasks.ctx, r.tasks.cancel = context.WithCancel(r.Ctx)
	}
	ts := r.tasks
	for _, taken := range ts.outcomes[:len(ts.outcomes)-len(s.Outcomes)] {
		delete(ts.running, taken.Task.Identity())
	}
	ts.outcomes, ts.next, ts.checked = s.Outcomes, s.NextTask, time.Now()
	for _, c := range s.Start {
		ts.running[c.Identity()] = true
		ctx := ts.contextOf(&c)
		r.Tasks.Go(func() {
			o := r.runTask(ctx, c)
			r.post(func(n *news) { n.outcomes = append(n.outcomes, outcome{o, ts}) })
		})
	}
}

// stopTasks ends the context of the running tasks, and forgets them: the next leader runs them again.
func (r *runner) stopTasks() {
	if r.tasks != nil {
		r.tasks.cancel()
		r.tasks = nil
	}
}

// runTask runs a task once.
func (r *runner) runTask(ctx context.Context, c hidden.Call) (o hidden.Outcome) {
	o.Task = c
	user, ok := r.v.User().(vnodes.Tasker)
	if !ok {
		o.Err = wire.Errorf(wire.NotSupported, "the vnode of service %s runs no tasks", r.v.Service.Name)
		return o
	}
	run := vnodes.Run{Bucket: c.Bucket, Key: string(c.Key), ID: c.RunID(r.v.Service.Name), Attempt: c.Tries + 1}
	call := func(fn func() ([]byte, error)) ([]byte, error) { return r.Guard(r.v.Service, r.v.ID.Partition, fn) }
	o.Then, o.Err = call(func() ([]byte, error) { return user.RunTask(ctx, run, c.Body) })
	if o.Err == nil && len(o.Then) > hidden.MaxBody {
		o.Err = vnodes.Permanent(wire.Errorf(wire.TooLarge, "the task has run, but its result has %d bytes, and at most %d are passed on", len(o.Then), hidden.MaxBody))
	}
	if failure := o.Err; failure != nil && c.Final(failure, r.Now()) {
		if cmd, _ := call(func() ([]byte, error) { return user.TaskFailed(run, c.Body, failure), nil }); cmd != nil && len(cmd) <= maxFailed {
			o.Then, o.Err = cmd, nil
		}
	}
	return o
}
