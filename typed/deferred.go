package typed

import (
	"context"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/vnodes"
)

// Send has the command run for key, exactly once, if and after the command of tx commits. Commands that one key
// sends to another run in that order. c may belong to any exact service; its reply goes nowhere.
//
// If the command fails, it is undone and tried again, ten times in about ten minutes, while later ones pass it.
// Then, or at once after a [Permanent] error, it is parked until an operator retries or drops it.
func (c Command[A, R]) Send(tx *ringcore.Tx, key string, args A) error {
	body, err := c.withOnce(encode(c.Codec, c.Name, args))
	if err != nil {
		return err
	}
	tx.Send(c.Service, c.Bucket, []byte(key), body)
	return tx.Err()
}

// At sets a timer: the command runs for the key of tx, exactly once and not before when. It replaces that key's timer
// of the same name, and tx.Cancel(name) deletes it. Failures are as with Send.
func (c Command[A, R]) At(tx *ringcore.Tx, name string, when time.Time, args A) error {
	body, err := c.withOnce(own(tx, c.Service, c.Codec, c.Name, args))
	if err != nil {
		return err
	}
	tx.At(name, when, body)
	return tx.Err()
}

// own is encode for a method that must belong to the service of tx.
func own(tx *ringcore.Tx, service string, c Codec, name string, args any) ([]byte, error) {
	if service != tx.Service() {
		return nil, Permanent(ringcore.Errorf(ringcore.CodeBadRequest,
			"%s belongs to service %q, and timers and tasks are those of the running command's, %q: use Send", name, service, tx.Service()))
	}
	return encode(c, name, args)
}

// Permanent marks an error of a task, or of a command that a timer or a message runs, as one that another try will
// not mend. Permanent(nil) is nil.
func Permanent(err error) error { return vnodes.Permanent(err) }

// Run describes one run of a task.
type Run = vnodes.Run

// Failure tells the Else of a [Task] why that has failed for good.
type Failure struct {
	ID       string `json:"id"` // as in Run
	Attempts int    `json:"attempts"`
	Error    string `json:"error"` // of the last one; its first 16 KiB
	Args     []byte `json:"args"`  // encoded; see Task.Args
}

// maxFailureText keeps a Failure small enough to be passed on.
const maxFailureText = 16 << 10

// Taker is a [Command] that takes an A, with any reply.
type Taker[A any] interface {
	take(service string, args A) ([]byte, error)
	takeAnswers(service string) ([]byte, error)
}

func (c Command[A, R]) take(service string, args A) ([]byte, error) {
	if c.Service != service {
		return nil, ringcore.Errorf(ringcore.CodeBadRequest, "%s belongs to service %q, and must belong to that of its task, %q", c.Name, c.Service, service)
	}
	return c.withOnce(encode(c.Codec, c.Name, args))
}

// Task declares work that may block, such as a call to another system: with an A it makes an R.
type Task[A, R any] struct {
	Service string
	Name    string         // unique among the service's tasks, for ever
	Codec   Codec          // JSON if nil
	Then    Taker[R]       // gets the result, exactly once, for the key that has started the task; optional
	Else    Taker[Failure] // gets the failure of a task that would be parked otherwise, also for a result over 1 MiB; optional
}

// By says which function does the task. It runs on the partition's leader, beside its commands, and at least once:
// give run.ID to the other system as an idempotency key. An error has it tried again, ten times in about ten
// minutes, unless it is [Permanent]. It must return when ctx ends, which is when the node no longer leads.
func (t Task[A, R]) By(fn func(ctx context.Context, run Run, args A) (R, error)) Method {
	m := Method{kind: task, name: t.Name, service: t.Service, takes: parameterOf[A](t.Codec)}
	m.task = func(ctx context.Context, run Run, body []byte) ([]byte, error) {
		args, err := arguments[A](t.Codec, body)
		if err != nil {
			return nil, err
		}
		result, err := fn(ctx, run, args)
		if err != nil || t.Then == nil {
			return nil, err
		}
		then, err := t.Then.take(t.Service, result)
		return then, Permanent(err) // the work is done, and must not be repeated
	}
	if t.Else != nil {
		m.failed = func(f Failure) ([]byte, error) { return t.Else.take(t.Service, f) }
	}
	return m
}

// Args returns the arguments with which the task that has failed was started.
func (t Task[A, R]) Args(f Failure) (A, error) { return arguments[A](t.Codec, f.Args) }

// Start has the task run for the key of tx, if and after the command of tx commits.
func (t Task[A, R]) Start(tx *ringcore.Tx, args A) error {
	body, err := own(tx, t.Service, t.Codec, t.Name, args)
	if err != nil {
		return err
	}
	tx.Start(body)
	return tx.Err()
}

// RunTask does the task that body names.
func (m Methods) RunTask(ctx context.Context, run Run, body []byte) ([]byte, error) {
	f, args, err := m.find(task, body)
	if err != nil {
		return nil, err
	}
	if f.takes.isJSON {
		if unknown := f.takes.shape.Survey(args).Unknown; unknown != "" {
			vnodes.WarnInTask(ctx, f.ignoring(unknown))
		}
	}
	return f.task(ctx, run, args)
}

// TaskFailed returns the Else command of the task that body names; nil if it has none.
func (m Methods) TaskFailed(run Run, body []byte, failure error) []byte {
	f, args, err := m.find(task, body)
	if err != nil || f.failed == nil {
		return nil
	}
	why := failure.Error()
	why = why[:min(len(why), maxFailureText)]
	cmd, _ := f.failed(Failure{ID: run.ID, Attempts: run.Attempt, Error: why, Args: args}) // else the task is parked
	return cmd
}
