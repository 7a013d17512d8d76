package typed

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes"
)

// Run describes one try (attempt) of a task. Pass its ID to other systems as an idempotency key.
// [vnodes.Run] documents its fields: Bucket, Key, ID, Attempt and Interrupted. In a terminal:
//
//	go doc ringcore/vnodes.Run.ID
type Run = vnodes.Run

// Failure is the argument of a [Task]'s Else command. It says why the task has failed permanently.
type Failure struct {
	ID       string `json:"id"` // as in Run
	Attempts int    `json:"attempts"`
	Error    string `json:"error"` // the first 16 KiB of the last try's error
	Args     []byte `json:"args"`  // encoded; see Task.Args
	// Canceled reports that tx.Cancel ended the task. Attempts then includes the cancelled try, even if it had not
	// begun.
	Canceled bool `json:"canceled,omitzero"`
}

// maxFailureText keeps a Failure small enough to be passed on.
const maxFailureText = 16 << 10

// Task declares a background job (an activity) with arguments A and result R. Unlike a command it may block, so use
// it to call other systems.
//
// A task runs with the options of the declaration whose By the service lists. To run the same function with others,
// declare a second task. If you start a copy with another Timeout, Heartbeat or Retry, the cluster's status warns.
type Task[A, R any] struct {
	Service string
	Name    string         // unique among the service's tasks; keep it stable across releases
	Codec   Codec          // JSON if nil
	Then    Taker[R]       // optional; receives the result, exactly once, on the key that started the task
	Else    Taker[Failure] // optional; receives a permanent failure, such as a result over 1 MiB. If nil, the task is parked (dead-lettered)

	// Timeout is how long one try may run. Its context is then cancelled, which costs a try.
	//
	// A task with neither Timeout nor Heartbeat may run for 30 minutes. If an operator sets --task-limit
	// (Config.TaskLimit), that limit holds for all tasks, even if their Timeout is longer. Reaching either limit costs
	// one try if Timeout, Heartbeat or Retry.For is set, and otherwise ends the task.
	Timeout time.Duration
	// Heartbeat is how long a try may go without calling [Beat]; any time if zero. The context of a try that is silent
	// for longer is cancelled, which costs a try, and context.Cause says why. The time counts from the try's start,
	// and from the end of each [Command.FromTask]; waiting in FromTask is no silence.
	//
	// Use it for a task that may take hours, so that a try which hangs is found in a minute. Without a Timeout, a try
	// may run for as long as it beats.
	Heartbeat time.Duration
	Retry     Retry
	// AtOnce is how many tries run on each node at a time, at most 65,536. If it is zero, 16 run in each partition. With a
	// Limit, zero stands for 4,096 on each node, or for Limit.AtOnce if that is higher. Under a Limit with only PerSecond,
	// one group of LimitPer leaves 512 of those 4,096 to the others. Tasks of different names never wait for each other.
	AtOnce int
	// Limit bounds the tries in the whole cluster.
	Limit Limit
	// LimitPer gives each group of tasks, such as those of one tenant, a Limit of its own. See [GroupOf].
	LimitPer Grouping[A]

	cancelName string
	named      bool // Named was called
	id         string
}

// Retry says how a task that fails is tried again. The pauses double from a second, and jitter takes up to a quarter off
// each. The zero value is ten tries, in about eight minutes.
type Retry struct {
	Tries    int           // in all, at most 255; if zero, ten, or any number if For is set
	For      time.Duration // total time from when the task was queued, or Forever; it fails permanently if its next try would be due later, or still waits for its Limit then
	MaxPause time.Duration // five minutes if zero
}

// Forever is the Retry.For of work that must happen. The task then never runs out of tries, and waits out any outage.
// It ends by success, a business refusal (an error of [NewError] with a status below 500), a [Permanent] error or a
// cancel. While it keeps failing, the cluster's status and alerts name it. Retry.Tries must be zero.
const Forever time.Duration = taskcall.Forever

// RetryAfter wraps a task's error to ask for the next try after d, as when another system answers with HTTP
// status 429. The failed try does not count against Retry.Tries until the task is older than Retry.For, or than 24
// hours if For is not set.
//
// d is capped at a day. If it is not positive, the pause grows with the task's age, up to Retry.MaxPause. Jitter adds
// up to a quarter of d, but at most ten seconds. RetryAfter(nil, d) is nil.
//
// If the task has a [Limit], its whole group pauses for d, or for a second if d is not positive. A task that is refused
// again does not pause its group again.
func RetryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &taskcall.BusyError{Err: err, Pause: d}
}

// By sets the task's function. It starts on the leader of the key's partition, and runs concurrently with commands.
// It runs at least once, so pass run.ID to the other system as an idempotency key. After an error it is retried
// according to Retry, unless the error is [Permanent].
//
// The function must return when ctx is cancelled: at the Timeout, after a missed Heartbeat, after tx.Cancel or
// tx.Purge, or when its node stops or is cut off from the cluster. A change of leader does not cancel it.
func (t Task[A, R]) By(fn func(ctx context.Context, run Run, args A) (R, error)) Method {
	m := Method{kind: task, name: t.Name, service: t.Service, takes: parameterOf[A](t.Codec)}
	m.result = new(storingOf[R](or(t.Codec)))
	m.policy = taskcall.Policy{Name: t.Name, Timeout: t.Timeout, Retry: taskcall.Retry(t.Retry), AtOnce: t.AtOnce}
	m.policy.Heartbeat = t.Heartbeat
	m.policy.RetriesAtLimit = t.Timeout > 0 || t.Heartbeat > 0 || t.Retry.For > 0
	m.policy.Limit = taskcall.Limit(t.Limit)
	m.group = t.LimitPer.decoding(t.Codec)
	m.policy.Grouped = m.group != nil
	m.spacing = &spacing{free: make(map[string]time.Time)}
	m.task = func(ctx context.Context, run Run, e header.Envelope, body []byte) ([]byte, error) {
		args, err := arguments[A](t.Codec, body)
		if err != nil {
			return nil, err
		}
		result, err := fn(ctx, run, args)
		if err == nil && e.Asked() {
			return t.answer(e.Head, result)
		}
		if err != nil || t.Then == nil {
			return nil, err
		}
		then, err := t.Then.take(t.Service, result)
		return then, Permanent(err) // the work is done, and must not be repeated
	}
	if t.Then != nil {
		m.result = nil // it is judged as the argument of that command, in its codec
		m.takers = append(m.takers, t.Then.fullName())
	}
	if t.Else != nil {
		m.takers = append(m.takers, t.Else.fullName())
		m.failed = func(f Failure) ([]byte, error) { return t.Else.take(t.Service, f) }
	}
	return m
}

// checkTakers fails if f is a task whose outcome no command would take. Only the methods of a Service are known to be all.
func (m Methods) checkTakers(f *Method) error {
	if f.listedIn == "" {
		return nil
	}
	for _, c := range f.takers {
		if c.service != f.listedIn || m.named(command, []byte(c.name)) == nil {
			return fmt.Errorf("the task %q passes its outcome to the command %q of service %q: declare and list that in the task's own service", f.name, c.name, c.service)
		}
	}
	return nil
}

// answer returns the command that brings a result to the key that has asked.
func (t Task[A, R]) answer(head []byte, result R) ([]byte, error) {
	value, err := Encode(nil, nil, result, nil)
	if t.Codec != nil && question.TakesAnyCodec(head) && !readsBackAs(value, &result) {
		// The codec may have been written for the arguments alone.
		if encoded, err := Encode(nil, t.Codec, result, nil); err == nil {
			return question.Succeeded(head, wrapEncoded(encoded)), nil
		}
	}
	if err != nil && question.TakesAnyCodec(head) {
		value, err = wrapDamaged(reflect.TypeFor[R](), result, err)
	} else if err != nil && t.Codec == nil { // it may only lack a cache
		value, err = storingOf[R](JSON{}).outcome(nil, result)
	}
	if err != nil {
		return nil, Permanent(ringcore.Errorf(wire.ServiceError, "the task has run, but its result cannot travel as JSON in an answer: %v", err))
	}
	return question.Succeeded(head, value), nil
}

// In reports whether the methods include a handler for the task.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (t Task[A, R]) In(m Methods) bool { return m.named(task, []byte(t.Name)) != nil }

// Args decodes the task's original arguments from a [Failure].
func (t Task[A, R]) Args(f Failure) (A, error) { return arguments[A](t.Codec, f.Args) }

const maxTaskName = 1 << 10

// Named returns the task with a name of 1 to 1,024 bytes, by which its key can cancel it:
//
//	err := charge.Named("payment").Start(tx, payment)
//	tx.Cancel("payment") // in a later command
//
// Cancelling ends the task's context and its retries. Exactly one of Then and Else still runs: Else with
// Failure.Canceled, or Then if a running try succeeds anyway. Starting a named task cancels the key's earlier task
// of the same name.
func (t Task[A, R]) Named(name string) Task[A, R] {
	t.cancelName = name
	t.named = true
	return t
}

// WithID returns a task whose run.ID is derived only from its service, its key and id. If the same work is started
// again, for example after a restore, the other system then sees the same idempotency key. Use a different id for
// different work.
func (t Task[A, R]) WithID(id string) Task[A, R] {
	t.id = id
	return t
}

// Start schedules the task for the key of tx. The task runs after the current command commits, and only if it does.
func (t Task[A, R]) Start(tx *ringcore.Tx, args A) error { return t.start(tx, args, nil) }

// Ask is like Start, but delivers the task's result or error to the command answered, exactly once, instead of to
// Then or Else. An error from [NewError] keeps its code, and is not retried if its status is below 500. After a
// cancel, the error matches [ErrCanceled]. answered and tag are as in [Command.Ask].
func (t Task[A, R]) Ask(tx *ringcore.Tx, args A, answered Taker[Answer[R]], tag string) error {
	head, err := answerHead(tx, answered, tag)
	if err != nil {
		return err
	}
	return t.start(tx, args, head)
}

func (t Task[A, R]) start(tx *ringcore.Tx, args A, head []byte) error {
	if t.named && (t.cancelName == "" || len(t.cancelName) > maxTaskName) {
		return Permanent(ringcore.Errorf(ringcore.CodeBadRequest, "the task %s is Named with %d bytes: give it a name of 1 to %d", t.Name, len(t.cancelName), maxTaskName))
	}
	body, err := own(tx, t.Service, t.Codec, t.Name, args)
	if err != nil {
		return err
	}
	if err := startTask(tx, header.Envelope{Name: []byte(t.cancelName), Head: head}, t.id, body); err != nil {
		return err
	}
	options := txstate.TaskOptions{Timeout: t.Timeout, Heartbeat: t.Heartbeat, Retry: txstate.TaskRetry(t.Retry)}
	if options != (txstate.TaskOptions{}) {
		txstate.Of(tx).Host.WarnOfCopy(body, options)
	}
	return nil
}

func startTask(tx *ringcore.Tx, e header.Envelope, id string, body []byte) error {
	h := header.Header{Envelope: e, TaskID: []byte(id)}
	if e.Needed() {
		if tx.Capability(taskcall.Capability) == 0 {
			return ringcore.Errorf(wire.NotSupported,
				"a task's Named and Ask need the capability %s: upgrade all members, or restart them without --hold, and see ringcore cluster capabilities", taskcall.Capability)
		}
		h.Marks |= header.Task
	}
	if id != "" {
		h.Marks |= header.TaskID
	}
	if h.Marks != 0 {
		body = h.Wrap(body)
	}
	tx.Start(body)
	return tx.Err()
}

// FromTask runs the command for the key of the task that ctx belongs to, and returns when that is committed. It is for
// progress and streamed output. The command belongs to the task's service, and may be Internal.
//
// Once the task was cancelled, its key was purged, or a later try has started, FromTask runs nothing and returns
// [ErrCanceled]. A command that fails is not retried. After ringcore.ErrMaybe, the command may have run.
//
// If the partition's leader has changed since the try began, the command's error comes over the network, as that of Do
// does. So declare the errors that a task tests for with [NewError].
func (c Command[A, R]) FromTask(ctx context.Context, args A) (r R, err error) {
	try, ok := taskcall.TryOf(ctx)
	if !ok {
		return r, Permanent(ringcore.Errorf(ringcore.CodeBadRequest, "%s.FromTask has a context of no running task: pass the one that the task was given, or use Do", c.Name))
	}
	cmd, err := c.untyped().withOnce(encode(c.Codec, c.Name, args))
	if err != nil {
		return r, err
	}
	b, err := try.Command(ctx, c.Service, cmd)
	return reply[R](c.Codec, c.Name, b, err, wire.Maybe)
}

// Logger is tx.Logger for the task that ctx belongs to. For any other context it returns slog.Default().
func Logger(ctx context.Context) *slog.Logger {
	if try, ok := taskcall.TryOf(ctx); ok {
		return try.Logger()
	}
	return slog.Default()
}

// TaskPolicy tells a node how to run the task that body names.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) TaskPolicy(body []byte) (taskcall.Policy, error) {
	f, err := m.lookUp(task, body)
	if err != nil {
		return policyOfMissing(f.header.Envelope), err
	}
	if isTry(f.header.Envelope) {
		return policyOfTry(f.policy, f.header.Envelope), nil
	}
	return f.policy, nil
}

// TaskPolicies returns the policies of all tasks.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) TaskPolicies() (all []taskcall.Policy) {
	for i := range m {
		if m[i].kind == task {
			all = append(all, m[i].policy)
		}
	}
	return all
}

// policyOfMissing is for a task that this release lacks, and whose Retry is therefore unknown. A workflow's step or item
// waits for a release that has it, as a held run does. Else a short rollback would undo the runs that wait out an outage.
func policyOfMissing(e header.Envelope) taskcall.Policy {
	const stepPrefix = "workflow." // of the tags of package workflow
	if e.Asked() && strings.HasPrefix(string(e.Name), stepPrefix) {
		return taskcall.Policy{Retry: taskcall.Retry{For: Forever}}
	}
	return taskcall.Policy{}
}

// RunTask runs the task that body names.
func (m Methods) RunTask(ctx context.Context, run Run, body []byte) ([]byte, error) {
	f, args, err := m.find(task, body)
	if err != nil {
		return nil, err
	}
	if f.takes.isJSON {
		unknown := f.takes.shape.Survey(args).Unknown
		if path := f.takes.ignored(args, unknown); path != "" {
			vnodes.WarnInTask(ctx, f.ignoring(path))
		}
	}
	e := f.header.Envelope
	wrapped := m.withArounds(f.Method)
	if isTry(e) {
		return wrapped.runTry(ctx, run, e, args)
	}
	return wrapped.task(ctx, run, e, args)
}

// TaskFailed returns the answer or the Else command of the task that body names; nil if it has none.
func (m Methods) TaskFailed(run Run, body []byte, failure error) []byte {
	f, args, err := m.find(task, body)
	e := f.header.Envelope
	if isTry(e) {
		return failedTry(e.Head, failure)
	}
	if e.Asked() {
		return question.TaskFailed(e.Head, failure)
	}
	if err != nil || f.failed == nil {
		return nil
	}
	why := failure.Error()
	why = strings.ToValidUTF8(why[:min(len(why), maxFailureText)], "\ufffd")
	cmd, _ := f.failed(Failure{ID: run.ID, Attempts: run.Attempt, Error: why, Args: args, Canceled: e.Canceled}) // else the task is parked
	return cmd
}
