package vnodes

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// At sets a timer: the vnode gets cmd as a command for t's key, exactly once and not before when. It replaces the
// key's timer of the same name.
//
// At, Send and Start each create a deferred call. The call is stored with the current command's writes, so it runs
// if and only if that command commits, on whichever node then leads the partition. These methods need an exact
// (strongly consistent) service: a vnode without the methods Merge, Blind and Exact. A deferred command that fails
// is rolled back and retried, for ten tries in about eight minutes. Then it is parked (dead-lettered) until an
// operator retries or drops it.
func (t *Tx) At(name string, when time.Time, cmd []byte) {
	if c := t.call(); t.writable() {
		c.Err = c.Writer.At(name, when, cmd)
	}
}

// Cancel deletes the timer and cancels the task that have this name on t's key, if they exist. To name a task, use
// typed.Task.Named.
func (t *Tx) Cancel(name string) {
	if c := t.call(); t.writable() {
		c.Err = c.Writer.Cancel(name)
	}
}

// Send sends a message: the vnode of a key, in any exact service, gets cmd as a command, exactly once. Messages
// from one key to another run in the order in which they were sent, except that later ones overtake one that has
// failed. The prefix "\x02\x00q" of cmd is reserved for typed.Command.Ask. See [Tx.At].
func (t *Tx) Send(service, bucket string, key, cmd []byte) {
	if c := t.call(); t.writable() {
		c.Err = c.Writer.Send(service, bucket, key, cmd)
	}
}

// CheckSend returns an error if Send cannot reach the service, because this node lacks it or it is not exact
// (strongly consistent). Unlike Send, it does not fail the current command.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (t *Tx) CheckSend(service string) error {
	if !t.writable() {
		return t.Err()
	}
	return t.call().Writer.CheckSend(service)
}

// Start starts a task for t's key: the vnode, which must be a [Tasker], runs it at least once. See [Tx.At].
func (t *Tx) Start(task []byte) {
	if c := t.call(); t.writable() {
		c.Err = c.Writer.Start(task)
	}
}

// Deferred reports whether the command was run by a timer, a message or a task, rather than by a caller. If so, no
// caller is waiting for its reply.
func (t *Tx) Deferred() bool { return t.call().Deferred }

// Retried reports whether the command is a deferred one whose last try failed. Later calls may have overtaken it.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (t *Tx) Retried() bool { return t.call().Retried }

// Service is the name of the vnode's service.
func (t *Tx) Service() string { return t.call().Service }

// Tasker is a vnode with tasks: work that may block, such as a call to another system. Its methods run on goroutines
// of their own, beside commands, and may outlast the vnode's Close.
type Tasker interface {
	// RunTask runs a task that Tx.Start has started. The task may run more than once, even concurrently on another
	// node. RunTask returns a command for the task's key, or nil for none; the result of exactly one run is used.
	// After an error, the task is retried.
	//
	// ctx is cancelled when this node stops or is cut off from the partition, and RunTask then has ten seconds to
	// return. A task that exceeds the node's task limit fails permanently. A long one can report its progress with
	// typed.Beat, which also keeps the cluster's status from warning of it.
	RunTask(ctx context.Context, run Run, task []byte) (then []byte, err error)
	// TaskFailed returns the command to run when the task has failed permanently. If it returns nil, the task is
	// parked (dead-lettered).
	TaskFailed(run Run, task []byte, err error) (otherwise []byte)
}

// Run describes one try (attempt) of a task. It has nothing to do with the run of a workflow.
type Run struct {
	Bucket, Key string // of the command that started the task
	// ID identifies the task, and not a workflow run. It is the same in all tries of a task, and differs between tasks.
	// Pass it to other systems as an idempotency key.
	ID string
	// Attempt is 1 in the first try, and rises by one after each failed try that counts against the task's limit of tries.
	// A try that returns typed.RetryAfter normally does not count.
	Attempt int
	// Interrupted counts the earlier tries that were cut short because their node stopped or was lost. Those tries do not
	// raise Attempt. A crash in the first two seconds of a try may go uncounted, so 0 does not prove that the task has
	// never run before.
	Interrupted int
}

// Permanent marks an error of a timer, a message or a task as not worth retrying. Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return permanent{err}
}

type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

func (permanent) Is(target error) bool { return target == bridge.ErrPermanent }
