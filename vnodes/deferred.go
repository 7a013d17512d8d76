package vnodes

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// At sets a timer: the vnode gets cmd as a command for t's key, exactly once and not before when. It replaces the
// key's timer of the same name.
//
// At, Send and Start defer a call. It is stored with the command's writes, so it happens if and only if the
// command commits, on whichever node then leads. They need an exact service: a vnode without Merge, Blind and Exact.
// A deferred command that fails is undone and tried again, ten times in about ten minutes. Then it is parked, until
// an operator retries or drops it.
func (t *Tx) At(name string, when time.Time, cmd []byte) {
	if c := t.call(); t.writable() {
		c.Err = c.Host.At(name, when, cmd)
	}
}

// Cancel deletes the timer of t's key with that name, and cancels its task with that name, if there are such. Package
// typed gives names to tasks.
func (t *Tx) Cancel(name string) {
	if c := t.call(); t.writable() {
		c.Err = c.Host.Cancel(name)
	}
}

// Send sends a message: the vnode of a key, in any exact service, gets cmd as a command, exactly once. Messages
// from one key to another run in the order in which they were sent, except that later ones overtake one that has
// failed. See [Tx.At].
func (t *Tx) Send(service, bucket string, key, cmd []byte) {
	if c := t.call(); t.writable() {
		c.Err = c.Host.Send(service, bucket, key, cmd)
	}
}

// CheckSend returns the error with which Send would fail the command because this node lacks the service, or that is not
// exact. It does not fail the command itself.
func (t *Tx) CheckSend(service string) error {
	if !t.writable() {
		return t.Err()
	}
	return t.call().Host.CheckSend(service)
}

// Start starts a task for t's key: the vnode, which must be a [Tasker], runs it at least once. See [Tx.At].
func (t *Tx) Start(task []byte) {
	if c := t.call(); t.writable() {
		c.Err = c.Host.Start(task)
	}
}

// Deferred reports whether the command comes from a timer, a message or a task, and not from a caller. Its reply
// goes nowhere then.
func (t *Tx) Deferred() bool { return t.call().Deferred }

// Service is the name of the vnode's service.
func (t *Tx) Service() string { return t.call().Service }

// Tasker is a vnode with tasks: work that may block, such as a call to another system. Its methods run on goroutines
// of their own, beside commands, and may outlast the vnode's Close.
type Tasker interface {
	// RunTask runs a task that Tx.Start has started. It may run again, also on another node at the same time. Of the
	// commands that its runs return, the vnode gets exactly one, for the task's key; nil is none. An error has the task
	// tried again. ctx ends when this node stops, or is cut off from the partition; RunTask then has ten seconds to return.
	// One that runs for longer than the node's task limit has failed for good.
	RunTask(ctx context.Context, run Run, task []byte) (then []byte, err error)
	// TaskFailed returns the command that the vnode gets instead when the task has failed for good. With nil, the
	// task is parked.
	TaskFailed(run Run, task []byte, err error) (otherwise []byte)
}

// Run describes one run of a task.
type Run struct {
	Bucket, Key string // of the command that has started it
	ID          string // the same in each run, and different for each task: the other system's idempotency key
	Attempt     int    // 1, and one more after each run that has returned an error
	// Interrupted counts the earlier runs that were cut short because their node stopped or was lost. They cost no
	// attempt. A crash in the first two seconds of a run may go uncounted, so 0 does not prove that this run is the first.
	Interrupted int
}

// Permanent marks an error of a deferred command or a task as one that another try will not mend. Permanent(nil) is
// nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return permanent{err}
}

type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

func (permanent) Is(target error) bool { return target == bridge.ErrPermanent }
