package typed

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes"
)

// Run describes one try (attempt) of a task. It has nothing to do with the run of a workflow: run.ID identifies the
// task, and is the same in all of that task's tries. Pass it to other systems as an idempotency key.
//
// [vnodes.Run] documents the fields Bucket, Key, ID, Attempt and Interrupted. To read about a field in a terminal:
//
//	go doc ringcore/vnodes.Run.ID
type Run = vnodes.Run

// Failure is the argument of a [Task]'s Else command. It says why the task has failed permanently.
type Failure struct {
	ID       string `json:"id"` // the task's run.ID
	Attempts int    `json:"attempts"`
	Error    string `json:"error"` // the first 16 KiB of the last try's error
	Args     []byte `json:"args"`  // the task's encoded arguments; Task.Args decodes them
	// Canceled reports that tx.Cancel ended the task. Attempts then includes the cancelled try, even if that try had not
	// begun yet.
	Canceled bool `json:"canceled,omitzero"`
	// MayHaveRun reports that the error is [ErrMayHaveRun].
	MayHaveRun bool `json:"may_have_run,omitzero"`
	// Expired reports that the error is [ErrExpired]. Attempts may then include a try that had not begun.
	Expired bool `json:"expired,omitzero"`
}

// maxFailureText keeps a Failure small enough to be passed on.
const maxFailureText = 16 << 10

// Task declares a background job (an activity) with arguments A and result R. Unlike a command, a task may block, so
// use it to call other systems. Each attempt to run a task is called a try. All tries of a task get the same run.ID,
// which identifies that task and not a workflow run.
//
// A task's options come from the declaration on which you called By when you built the service. Use [Task.With] to give one
// call its own Timeout, Heartbeat or Retry. If you instead change the fields of a copy of the declaration, and start that, the
// change is ignored and the cluster's status shows a warning.
type Task[A, R any] struct {
	Service string
	Name    string // unique among the service's tasks; keep it stable across releases
	Codec   Codec  // JSON if nil
	// Then is an optional callback command that receives the task's result. It runs exactly once, on the key that started
	// the task.
	Then Taker[R]
	// Else is an optional callback command that runs instead of Then if the task fails permanently, for example because it
	// has run out of tries or its result exceeds 1 MiB. If Else is nil, such a task is parked (dead-lettered) until an
	// operator retries or drops it. A task that keeps crashing the node's process is parked even if it has an Else.
	Else Taker[Failure]

	// Timeout is how long one try may run (a start-to-close timeout). After that time the try's context is cancelled. The
	// try counts as failed, unless the function still succeeds right away, and the task is retried according to Retry.
	//
	// If Timeout is zero, a try may run for 30 minutes. The exception is a task with a Heartbeat, whose try may then run
	// for as long as it keeps calling [Beat].
	//
	// An operator can set a limit for all tasks on a node, with --task-limit (Config.TaskLimit). That limit replaces the
	// default of 30 minutes, and also caps tasks that have a Timeout or a Heartbeat. For example, with a Timeout of two
	// hours, a try normally gets two hours, but gets only one hour on a node with --task-limit=1h.
	//
	// When a try reaches the default of 30 minutes or the operator's limit, what follows depends on the task's options.
	// If its declaration or its With sets Timeout, Heartbeat, Within or Retry.For, the try counts as failed, and Retry
	// applies. Otherwise the task fails permanently without a retry.
	Timeout time.Duration
	// Heartbeat is how long a try may go without calling [Beat] (a heartbeat timeout). Zero turns the check off. If a try
	// is silent for longer, its context is cancelled, and context.Cause says why. The try counts as failed, and the task
	// is retried according to Retry.
	//
	// The heartbeat timer starts with the try. It restarts at each Beat, and each time that [Command.FromTask] returns. It
	// does not expire while the task is waiting inside FromTask.
	//
	// Set Heartbeat for a task that may take hours: with a Heartbeat of one minute, a try that hangs is detected after a
	// minute. If the task has no Timeout, a try may run for as long as it keeps calling Beat, unless an operator has set
	// --task-limit.
	Heartbeat time.Duration
	// WorkerTimeout is how long the worker of a [Task.Remote] task may be silent before its try is given up, which counts against
	// Retry. It is 30 seconds if zero, and cannot be less. A worker that reaches no node cancels the function ten seconds
	// earlier. So a longer time lets a try outlast a longer outage, and delays the retry if the worker has died.
	//
	// Timeout still applies. A try keeps the value with which it has begun. The option has no effect on a task that runs on
	// the nodes, or until all nodes have the capability worker-timeout.
	WorkerTimeout time.Duration
	Retry         Retry
	// AtMostOnce keeps the function from being started a second time. Use it for work that must not be repeated, in a system
	// that takes no idempotency key. The task cannot have a Retry, and no error is retried, not even [RetryAfter].
	//
	// If a try is cut short, the task fails with [ErrMayHaveRun]. That happens when its node or its worker dies or stops, and
	// when it reaches its Timeout, misses its Heartbeat or reaches --task-limit. A task that is cancelled, or that an operator
	// drops, reports that instead, and may have run too.
	//
	// The function can still run again after an operator has retried the task or its run, and in a cluster that was restored
	// from a backup or promoted from a standby. A release that lacks this option retries the task like any other.
	AtMostOnce bool
	// AtOnce is how many tries of this task may run concurrently on each node, at most 65,536. Further tries wait in a
	// queue. Each task Name is counted separately, so tasks with different names never wait for each other. If AtOnce is
	// zero, the default depends on Limit:
	//
	//   - Without a Limit, 16 tries may run concurrently in each partition (shard).
	//   - With a Limit, 4,096 tries may run concurrently on each node, or Limit.AtOnce tries if that is more.
	//   - If the task has a LimitPer, and its Limit sets only PerSecond, a single group may use at most 3,584 of those
	//     4,096. The other 512 are kept for the other groups, so that a tenant whose tries hang does not block them.
	AtOnce int
	// Limit caps the concurrency and the rate of this task's tries across the whole cluster.
	Limit Limit
	// LimitPer divides the tasks into groups, for example by tenant, and applies Limit to each group separately. It
	// requires a Limit. See [GroupOf].
	LimitPer Grouping[A]

	cancelName string
	named      bool // Named was called
	id         string
	queue      string
	options    TaskOptions
}

// Retry is the retry policy of a task. The pause after the first failed try is FirstPause, and it grows by Factor after each
// further failure, up to MaxPause. Random jitter shortens each pause by up to a quarter. The zero Retry allows ten
// tries, which take about eight minutes.
//
// It is a struct with five fields:
//
//   - Tries (int) is the maximum number of tries, including the first; at most 255. Zero means ten tries if For is zero
//     too, and an unlimited number if For is set.
//   - For (time.Duration) is how long the task may be retried, counted from when it was first queued. It may be [Forever].
//     If it is zero, only Tries limits the retries. The task fails permanently if its next retry would be due after For has
//     elapsed, or if a retry is still queued behind the task's Limit at that moment. For does not interrupt a running try.
//   - MaxPause (time.Duration) is the longest pause between two tries; five minutes if zero, or FirstPause if that is longer.
//   - FirstPause (time.Duration) is the pause after the first failed try; one second if zero. No pause is shorter than 10 ms.
//   - Factor (float64) multiplies the pause after each further failure; 2 if zero. It is at least 1, which gives equal pauses.
type Retry txstate.TaskRetry

// ErrMayHaveRun is the error of a task with AtMostOnce whose try was cut short. The function may have done all of its work,
// a part of it, or none: ask the other system, or a person. errors.Is matches it in a workflow and in the callback of
// [Task.Ask]. In an Else, Failure.MayHaveRun is true.
var ErrMayHaveRun = taskcall.ErrMayHaveRun

// Forever is a value for Retry.For that makes a task retry without any limit, so that it outlasts any outage. Use it
// for work that must happen, and leave Retry.Tries zero. Such a task ends only when it succeeds, is cancelled, exceeds
// its TaskOptions.Within, or returns a [Permanent] error or a business error (one from [NewError] with a status below 500).
// While the task keeps failing, the cluster's status and alerts report it.
const Forever time.Duration = taskcall.Forever

// RetryAfter wraps a task's error to ask for the next try after d. Use it when another system asks you to slow down, as
// with HTTP status 429. RetryAfter(nil, d) is nil.
//
// A try that returns such an error normally does not count against Retry.Tries. If Retry.For is set, that time limit
// still applies: the task fails permanently if its next try would be due after it. If Retry.For is not set, these tries
// begin to count against Retry.Tries once the task is 24 hours old.
//
// d is capped at 24 hours. Random jitter lengthens the pause by up to a quarter of d, but by no more than ten seconds.
// If d is zero or negative, Ringcore chooses the pause, which grows with the task's age, up to Retry.MaxPause.
//
// If the task has a [Limit], the other tasks that share that limit wait too: all tasks of the same Name, or with
// LimitPer, those of the same group. None of them starts a try for d, or for one second if d is not positive. A task
// that has caused such a pause does not cause another when it returns RetryAfter again, so that a single task that is
// always rejected cannot block its group.
func RetryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &taskcall.BusyError{Err: err, Pause: d}
}

// By sets the task's function. The function starts on the node that leads the partition of the key that started the
// task, and runs concurrently with commands. It runs at least once, and may run more often, so pass run.ID to the other
// system as an idempotency key. If it returns an error, it is retried according to Retry, unless the error is
// [Permanent].
//
// The function must return when ctx is cancelled. That happens at the Timeout, after a missed Heartbeat, at the end of
// TaskOptions.Within, after tx.Cancel or tx.Purge, and when the node stops or loses contact with the cluster. If another node
// becomes the partition's leader, ctx is not cancelled and the function keeps running.
//
// To run the function in another process, list [Task.Remote] on the nodes, and pass the result of By to worker.Run.
func (t Task[A, R]) By(fn func(ctx context.Context, run Run, args A) (R, error)) Method {
	m := Method{kind: task, name: t.Name, service: t.Service, takes: parameterOf[A](t.Codec)}
	m.result = new(storingOf[R](or(t.Codec)))
	m.policy = taskcall.Policy{Name: t.Name, Timeout: t.Timeout, Retry: taskcall.Retry(t.Retry), AtOnce: t.AtOnce}
	m.policy.Heartbeat = t.Heartbeat
	m.policy.WorkerTimeout = t.WorkerTimeout
	m.policy.AtMostOnce = t.AtMostOnce
	m.policy.RetriesAtLimit = t.Timeout > 0 || t.Heartbeat > 0 || t.Retry.For > 0
	m.policy.Limit = taskcall.Limit(t.Limit)
	m.group = t.LimitPer.decoding(t.Codec)
	m.policy.Grouped = m.group != nil
	m.spacing = &spacing{free: make(map[string]time.Time)}
	f := &taskFunction[A, R]{t, fn}
	m.task = f.run
	m.halves = f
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

// taskFunction is a task with its function.
type taskFunction[A, R any] struct {
	Task[A, R]
	fn func(ctx context.Context, run Run, args A) (R, error)
}

// run is the taskFunc on a node.
func (f *taskFunction[A, R]) run(ctx context.Context, run Run, e header.Envelope, body []byte) ([]byte, error) {
	args, err := arguments[A](f.Codec, body)
	if err != nil {
		return nil, err
	}
	result, err := f.fn(ctx, run, args)
	if err != nil {
		return nil, err
	}
	return f.deliver(e, result)
}

// deliver returns the command that takes the result; nil if there is none.
func (f *taskFunction[A, R]) deliver(e header.Envelope, result R) ([]byte, error) {
	if e.Asked() {
		return f.answer(e.Head, result)
	}
	if f.Then == nil {
		return nil, nil
	}
	then, err := f.Then.take(f.Service, result)
	return then, Permanent(err) // the work is done, and must not be repeated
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

// Named returns a copy of the task with a name for cancelling it. A later command on the same key can pass that name to
// tx.Cancel. The name has 1 to 1,024 bytes, and is unrelated to the field Name.
//
//	err := charge.Named("payment").Start(tx, payment)
//	tx.Cancel("payment") // in a later command
//
// tx.Cancel cancels the context of a running try, and prevents further tries. Exactly one of the callbacks Then and
// Else still runs. Normally that is Else, with Failure.Canceled set. If the running try succeeds despite the
// cancellation, Then runs instead.
//
// If a key starts a named task while it has an unfinished task with the same name, the earlier task is cancelled.
func (t Task[A, R]) Named(name string) Task[A, R] {
	t.cancelName = name
	t.named = true
	return t
}

// WithID returns a copy of the task whose run.ID is derived only from the service, the key and id. By default, each
// start of a task gets a new run.ID. With WithID, the other system sees the same idempotency key even if the same work
// is started again, for example after a backup is restored. Use a different id for different work.
func (t Task[A, R]) WithID(id string) Task[A, R] {
	t.id = id
	return t
}

// Start schedules the task for the key of tx. The task runs after the current command commits, and only if it does.
func (t Task[A, R]) Start(tx *ringcore.Tx, args A) error { return t.start(tx, args, nil) }

// Ask is like Start, but delivers the task's result or error to the callback command that you pass as answered, exactly
// once. Then and Else do not run. [Command.Ask] describes the parameters answered and tag.
//
// If the task returns an error from [NewError], the callback can match it with errors.Is. If that error's status is
// below 500, the task is not retried. If the task is cancelled, the callback receives an error that matches
// [ErrCanceled].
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
	var stored []byte
	if t.options.isSet() {
		if err := t.options.check(tx, t.Name, t.AtMostOnce); err != nil {
			return err
		}
		stored = t.options.stored(t.options.deadline(tx.Now())).Encode()
	}
	if err := startTask(tx, header.Envelope{Name: []byte(t.cancelName), Head: head}, t.id, t.queue, stored, body); err != nil {
		return err
	}
	options := txstate.TaskOptions{Timeout: t.Timeout, Heartbeat: t.Heartbeat, Retry: txstate.TaskRetry(t.Retry), AtMostOnce: t.AtMostOnce}
	options.WorkerTimeout = t.WorkerTimeout
	if options != (txstate.TaskOptions{}) {
		txstate.Of(tx).Host.WarnOfCopy(body, options)
	}
	return nil
}

// startTask takes encoded taskcall.Options, or nil.
func startTask(tx *ringcore.Tx, e header.Envelope, id, queue string, options, body []byte) error {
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
	if queue != "" {
		if err := checkQueue(tx, queue); err != nil {
			return err
		}
		h.Marks |= header.Queue
		h.Queue = []byte(queue)
	}
	if options != nil {
		h.Marks |= header.Options
		h.Options = options
	}
	if h.Marks != 0 {
		body = h.Wrap(body)
	}
	tx.Start(body)
	return tx.Err()
}

// FromTask lets a running task call the command c on the key that started the task, for example to store progress or
// streamed output. ctx must be the task's context. FromTask returns when the command has committed. c must belong to
// the task's service, and may be Internal. On a worker, [Method.Allow] may limit the commands.
//
// If the task has been cancelled, its key has been purged, or a later try of the task has started, FromTask does not
// run the command and returns [ErrCanceled]. If the command fails, FromTask returns its error without retrying. If the
// error is ringcore.ErrMaybe, the command may or may not have run.
//
// If the task tests the command's errors with errors.Is, declare those errors with [NewError]. After a change of the
// partition's leader, the command runs on another node than the task. Its error then crosses the network, and a
// sentinel from errors.New no longer matches.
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

// Logger returns a logger for use inside a task, given the task's context. Like tx.Logger in a command, it adds the
// service, the key and the method to each line. For any other context, Logger returns slog.Default().
func Logger(ctx context.Context) *slog.Logger {
	if try, ok := taskcall.TryOf(ctx); ok {
		return try.Logger()
	}
	return slog.Default()
}
