package typed

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/taskcall"
)

// TaskOptions are the options of one call of a task: see [Task.With]. A field that is zero keeps the value of the task's
// declaration, and so does each field of Retry.
type TaskOptions struct {
	Timeout   time.Duration // replaces Task.Timeout
	Heartbeat time.Duration // replaces Task.Heartbeat

	// Within bounds the task's whole time from its start (a schedule-to-close timeout), with all tries, the pauses between
	// them, and its waits for a worker or a Limit. No try starts after that time, and the context of a running try is
	// cancelled. If that try still succeeds, its result counts. Otherwise the task fails with [ErrExpired].
	//
	// Retry still applies, so the task can run out of tries earlier. Each item of a batch has that much time from its own
	// first try. A task with AtMostOnce whose try has begun fails with [ErrMayHaveRun] instead.
	//
	// Zero means no bound, and a negative value is an error. So for a deadline that may have passed, use
	// max(deadline.Sub(now), 1).
	Within time.Duration

	// Retry replaces fields of Task.Retry. Setting For to [Forever] also removes the declared Tries, and a FirstPause above
	// the declared MaxPause raises MaxPause.
	Retry Retry
}

// ErrExpired is the error of a task that has not succeeded within its TaskOptions.Within. A try may have done a part of the
// work. errors.Is matches it in a workflow and in the callback of [Task.Ask]. In an Else, Failure.Expired is true. Any other
// task that expires is parked, and its Within starts again if an operator retries it.
var ErrExpired = taskcall.ErrExpired

// With returns a copy of the task that starts with its own options, in place of those of an earlier With:
//
//	err := export.With(typed.TaskOptions{Timeout: job.Timeout, Within: time.Hour}).Start(tx, job)
//
// The options are stored with the task, and hold for all its tries, on nodes and on workers. If a workflow's replay passes
// different options, they are ignored, unless the run is retried at that step. Invalid options, such as a negative
// time, make the start or the step fail with the code bad_request. With needs the capability task-options.
func (t Task[A, R]) With(o TaskOptions) Task[A, R] {
	t.options = o
	return t
}

// OptionsIn returns what was passed to With, and an error if that is invalid or the cluster lacks the capability.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (t Task[A, R]) OptionsIn(tx *ringcore.Tx) (TaskOptions, error) {
	return t.options, t.options.check(tx, t.Name, t.AtMostOnce)
}

func (o *TaskOptions) isSet() bool { return *o != TaskOptions{} }

func (o *TaskOptions) check(tx *ringcore.Tx, task string, atMostOnce bool) error {
	if !o.isSet() {
		return nil
	}
	if err := o.stored(time.Time{}).Check(task, atMostOnce); err != nil {
		return err
	}
	if tx.Capability(taskcall.OptionsCapability) == 0 {
		return taskcall.ErrNoOptions
	}
	return nil
}

// deadline returns the deadline of a task that starts now; zero if it has no Within.
func (o *TaskOptions) deadline(now time.Time) time.Time {
	if o.Within == 0 {
		return time.Time{}
	}
	return now.Add(o.Within)
}

func (o *TaskOptions) stored(deadline time.Time) *taskcall.Options {
	return &taskcall.Options{Timeout: o.Timeout, Heartbeat: o.Heartbeat, Within: o.Within, Retry: taskcall.Retry(o.Retry), Deadline: deadline}
}

// policyOfCall returns the declared policy of a stored task, with the options of its call.
func (r *request) policyOfCall() *taskcall.Policy {
	if !r.header.Has(header.Options) {
		return &r.policy
	}
	options := taskcall.ParseOptions(r.header.Options)
	return new(r.policy.With(&options))
}

// PolicyWith returns the policy of a task's calls with those options. If m lacks the task, only the options are set.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (m Methods) PolicyWith(name string, o TaskOptions) taskcall.Policy {
	var declared taskcall.Policy
	if f := m.named(task, []byte(name)); f != nil {
		declared = f.policy
	}
	return declared.With(o.stored(time.Time{}))
}
