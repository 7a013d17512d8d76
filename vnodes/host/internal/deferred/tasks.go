package deferred

import (
	"context"
	"maps"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// tasksAtOnce is how many tasks of a partition run at a time.
const tasksAtOnce = contain.TasksAtOnce

// A task that has run for as long as a command may gives up its place, so that tasks that hang do not keep others from
// running. mostTasks bounds all that run in a partition.
const mostTasks = 16 * tasksAtOnce

// maxFailed is the longest command that takes a task's failure; with a longer one the task is parked. It has room for
// the longest arguments in base64, and the error.
const maxFailed = calls.MaxBody * 3 / 2

// startedTasks is the tasks that a runner has started since its replica last began to lead.
type startedTasks struct {
	ctx      context.Context
	cancel   context.CancelFunc
	running  map[uint64]bool      // by Identity, until a step has taken the outcome
	began    map[uint64]time.Time // when each task in running was started
	outcomes []tasks.Outcome
	next     uint64    // when the next task is due; 0 if none waits
	checked  time.Time // when the last step has shown that this replica still leads

	cancels map[string]context.CancelFunc // by the key of the task's record: see contextOf
}

// taskRoom is how many more tasks may be started.
func (r *runner) taskRoom() int {
	if r.tasks == nil {
		return tasksAtOnce
	}
	room := tasksAtOnce
	limit := r.Handlers.HandlerLimit()
	for _, began := range r.tasks.began {
		if limit < 0 || time.Since(began) < limit {
			room--
		}
	}
	return min(room, mostTasks-len(r.tasks.began))
}

// outcome is the end of a task. It is ignored if the lead has been lost since the task was started.
type outcome struct {
	tasks.Outcome
	of *startedTasks
}

// untilTasks is the time until a task is to be started, or those that run are to be checked.
func (r *runner) untilTasks(now time.Time) time.Duration {
	first, ok := r.lanes[hidden.Tasks]
	if !ok {
		return longestSleep
	}
	wait := longestSleep
	if r.tasks != nil && len(r.tasks.running) > 0 {
		wait = time.Until(r.tasks.checked.Add(recheck))
		first = r.tasks.next
		if first == 0 || r.taskRoom() <= 0 {
			return wait
		}
	}
	if r.paused {
		return wait
	}
	due := tasks.Due(first, hidden.Time(now))
	return min(wait, time.UnixMicro(int64(due)).Sub(now))
}

// planTasks returns what the next step is to do about tasks.
func (r *runner) planTasks() tasks.Step {
	if r.tasks == nil {
		return tasks.Step{Room: tasksAtOnce}
	}
	return tasks.Step{
		Outcomes: r.tasks.outcomes,
		Running:  maps.Clone(r.tasks.running),
		Room:     r.taskRoom() + len(r.tasks.outcomes),
	}
}

// startTasks takes over what a step has done about tasks.
func (r *runner) startTasks(s *tasks.Step) {
	if r.tasks == nil {
		if len(s.Start) == 0 {
			return
		}
		r.tasks = &startedTasks{running: make(map[uint64]bool), began: make(map[uint64]time.Time)}
		r.tasks.ctx, r.tasks.cancel = context.WithCancel(r.Ctx)
	}
	ts := r.tasks
	for _, taken := range ts.outcomes[:len(ts.outcomes)-len(s.Outcomes)] {
		delete(ts.running, taken.Task.Identity())
		delete(ts.began, taken.Task.Identity())
	}
	ts.outcomes = s.Outcomes
	ts.next = s.Next
	ts.checked = time.Now()
	for _, c := range s.Start {
		ts.running[c.Identity()] = true
		ts.began[c.Identity()] = time.Now()
		ctx := ts.contextOf(&c)
		r.Tasks.Go(func() {
			o := r.containTask(ctx, c)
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

// containTask is runTask for a task that may hang, or have ended processes. Such a one is parked even if it has an Else,
// since nobody knows what it has done, or will do yet.
func (r *runner) containTask(ctx context.Context, c calls.Call) tasks.Outcome {
	call := contain.Call{
		Ctx: ctx, Kind: contain.Task, Service: r.v.Service.Name, Partition: uint16(r.v.ID.Partition),
		Bucket: c.Bucket, Key: c.Key, Body: c.Body, ID: c.ID, Due: c.Time,
	}
	run := contain.HandlerFunc(func(*contain.Runner) ([]byte, error) {
		o := r.runTask(ctx, c)
		return o.Then, o.Err
	})
	result := r.Handlers.Run(&call, run)
	for result.Failure != nil && result.Failure.Reason == contain.Postponed && system.Sleep(ctx, recheck) {
		result = r.Handlers.Run(&call, run)
	}
	if result.Failure != nil && result.Failure.Final() {
		result.Err = vnodes.Permanent(result.Err)
	}
	return tasks.Outcome{Task: c, Then: result.Reply, Err: result.Err}
}

// runTask runs a task once.
func (r *runner) runTask(ctx context.Context, c calls.Call) (o tasks.Outcome) {
	o.Task = c
	user, ok := r.v.User().(vnodes.Tasker)
	if !ok {
		o.Err = wire.Errorf(wire.NotSupported, "the vnode of service %s runs no tasks", r.v.Service.Name)
		return o
	}
	run := vnodes.Run{Bucket: c.Bucket, Key: string(c.Key), ID: c.RunID(r.v.Service.Name), Attempt: c.Tries + 1}
	ctx = bridge.WithWarn(ctx, func(w bridge.Warning) { r.Warnings.Raise(r.v.Service.Name, c.Key, vnodes.Warning(w)) })
	call := func(fn func() ([]byte, error)) ([]byte, error) { return r.Guard(r.v.Service, r.v.ID.Partition, fn) }
	o.Then, o.Err = call(func() ([]byte, error) { return user.RunTask(ctx, run, c.Body) })
	if o.Err == nil && len(o.Then) > calls.MaxBody {
		o.Err = vnodes.Permanent(wire.Errorf(wire.TooLarge, "the task has run, but its result has %d bytes, and at most %d are passed on", len(o.Then), calls.MaxBody))
	}
	if failure := o.Err; failure != nil && c.Final(failure, r.Now()) {
		if cmd, _ := call(func() ([]byte, error) { return user.TaskFailed(run, c.Body, failure), nil }); cmd != nil && len(cmd) <= maxFailed {
			o.Then = cmd
			o.Err = nil
		}
	}
	return o
}

// contextOf returns the context for a run of the task c. It ends when a step no longer finds c's record.
func (ts *startedTasks) contextOf(c *calls.Call) context.Context {
	if ts.cancels == nil {
		ts.cancels = make(map[string]context.CancelFunc)
	}
	key := string(c.RecordKey())
	if earlier := ts.cancels[key]; earlier != nil {
		earlier()
	}
	ctx, cancel := context.WithCancel(ts.ctx)
	ts.cancels[key] = cancel
	return ctx
}
