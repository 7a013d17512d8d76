package typed

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/onetry"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/vnodes"
)

// Remote says that the task's function runs on workers: processes that hold no data, and that you deploy and scale apart
// from the nodes. List the result among the service's methods instead of [Task.By], and pass By to worker.Run.
//
// Commands and workflows start the task as they start any other, with the options of this declaration or of [Task.With].
// A try goes on while the nodes are restarted or the partition gets another leader. If its worker dies, the try fails after
// WorkerTimeout, and counts against Retry. While no worker asks for the task, it waits, which uses up no tries.
//
// The service's Arounds do not wrap a remote task. Pass them to worker.Run. Use [Method.Allow] to limit the commands
// that a worker can call.
func (t Task[A, R]) Remote() Method {
	m := t.By(nil)
	m.policy.Remote = true
	m.task = func(context.Context, Run, header.Envelope, []byte) ([]byte, error) {
		return nil, ringcore.Errorf(wire.NotSupported, "the task %q is Remote, and runs only on a worker", t.Name)
	}
	return m
}

// Queue returns a copy of the task that runs only on a worker which lists name in worker.Config.Queues. Use it for work
// that needs a certain machine, or one kind of machine:
//
//	err := encode.Queue("gpu").Start(tx, film)
//
// The name has up to 255 bytes of printable text. Any other makes the start or the workflow's step fail with the code
// bad_request. With an empty name, as without Queue, any worker of the task may run it. The queue has no effect while the
// nodes run the task themselves. It needs the capability task-workers.
func (t Task[A, R]) Queue(name string) Task[A, R] {
	t.queue = name
	return t
}

// QueueIn returns the name that was passed to Queue, and fails unless tx may start a task with it.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (t Task[A, R]) QueueIn(tx *ringcore.Tx) (string, error) { return t.queue, checkQueue(tx, t.queue) }

func checkQueue(tx *ringcore.Tx, name string) error {
	if name == "" {
		return nil
	}
	if err := work.CheckName("queue", name); err != nil {
		return taskcall.BadCall(err)
	}
	if tx.Capability(work.Capability) == 0 {
		return work.ErrNoCapability
	}
	return nil
}

// taskHalves is a task's function, without its type parameters, split into the worker's part and the node's.
type taskHalves interface {
	// call runs the function on a worker.
	call(ctx context.Context, run Run, args []byte) (taskcall.Value, error)
	// finish returns the command that takes the result of call, on a node.
	finish(ctx context.Context, e header.Envelope, result taskcall.Value) (then []byte, err error)
}

func (f *taskFunction[A, R]) call(ctx context.Context, run Run, body []byte) (taskcall.Value, error) {
	args, err := arguments[A](f.Codec, body)
	if err != nil {
		return taskcall.Value{}, err
	}
	result, err := f.fn(ctx, run, args)
	if err != nil {
		return taskcall.Value{}, err
	}
	value := f.encodeResult(result)
	if size := len(value.Bytes); size > work.MaxValue {
		why := fmt.Sprintf("it has %d bytes, and a worker can return %d: store it elsewhere, and return its name", size, work.MaxValue)
		return taskcall.Value{Bytes: (&damaged{Why: why}).wrap()}, nil
	}
	return value, nil
}

// encodeResult never fails, since the worker does not know whether anybody reads the result. If the result does not encode
// cleanly, it returns a damaged value that says why, and finish decides whether that fails the task.
func (f *taskFunction[A, R]) encodeResult(result R) taskcall.Value {
	value, lost := Encode(nil, nil, result, nil)
	if f.Codec != nil && !readsBackAs(value, &result) {
		if encoded, err := Encode(nil, f.Codec, result, nil); err == nil {
			return taskcall.Value{Bytes: encoded, Binary: true}
		}
	}
	if lost == nil {
		return taskcall.Value{Bytes: value}
	}
	d, err := newDamaged(reflect.TypeFor[R](), result, lost)
	if err != nil {
		return taskcall.Value{Bytes: (&damaged{Why: err.Error()}).wrap()}
	}
	_, err = storingOf[R](JSON{}).outcome(nil, result)
	d.Cache = err == nil
	return taskcall.Value{Bytes: d.wrap()}
}

func (f *taskFunction[A, R]) finish(ctx context.Context, e header.Envelope, value taskcall.Value) ([]byte, error) {
	if !e.Asked() && f.Then == nil {
		return nil, nil
	}
	var codec Codec
	switch d := parseDamaged(value.Bytes); {
	case value.Binary:
		codec = f.Codec
	case d == nil:
	case d.Remains != nil && question.TakesAnyCodec(e.Head):
		d.Cache = false
		return question.Succeeded(e.Head, d.wrap()), nil
	case d.Cache:
		value.Bytes = d.Remains
	default:
		return nil, errUnreadResult(d.Why)
	}
	result, unread, err := Decode[R](codec, value.Bytes)
	if err != nil {
		return nil, errUnreadResult(fmt.Sprintf("it is no %v: %v", reflect.TypeFor[R](), err))
	}
	if len(unread) > 0 {
		text := fmt.Sprintf("a worker has returned the field %q in a result of the task %q, which this node's release does not have: "+
			"upgrade the nodes before workers set a new field", unread[0], f.Name)
		vnodes.WarnInTask(ctx, ringcore.Warning{Kind: valueChanged, Subject: f.Name + "." + unread[0], Text: text})
	}
	return f.deliver(e, result)
}

func errUnreadResult(why string) error {
	return Permanent(ringcore.Errorf(wire.ServiceError, "the task has run on a worker, but its result cannot be passed on: %s", why))
}

// Remotely returns the steps by which a node and a worker run a task together.
//
// Deprecated: Not for authors. It is exported for the node, and for package worker.
func (m Methods) Remotely() taskcall.Remote { return remoteTasks{m} }

// remoteTasks implements taskcall.Remote.
type remoteTasks struct{ Methods }

func (m remoteTasks) Prepare(body []byte) (taskcall.Prepared, error) {
	f, args, err := m.find(task, body)
	if err != nil {
		return taskcall.Prepared{}, err
	}
	try, _ := onetry.Parse(f.header.Envelope.Head)
	value := taskcall.Value{Bytes: args, Binary: !f.takes.isJSON}
	return taskcall.Prepared{Args: value, Attempt: try.Attempt, Timeout: f.policyOfCall().Timeout, Spaced: try.Gap > 0}, nil
}

func (m remoteTasks) Space(body []byte, now time.Time) (wait time.Duration, crowded []byte) {
	f, err := m.lookUp(task, body)
	if err != nil { // Prepare has reported it
		return 0, nil
	}
	head := f.header.Envelope.Head
	try, _ := onetry.Parse(head)
	return f.space(try, head, now)
}

func (m remoteTasks) Finish(ctx context.Context, body []byte, result taskcall.Value, failure error) ([]byte, error) {
	f, err := m.lookUp(task, body)
	if err != nil {
		return nil, err
	}
	if failure == nil {
		return f.halves.finish(ctx, f.header.Envelope, result)
	}
	if _, isTry := onetry.Parse(f.header.Envelope.Head); isTry {
		return nil, failureOfTry(failure)
	}
	return nil, failure
}

func (m remoteTasks) Functions() (map[string][]string, error) {
	names := make(map[string][]string)
	for i := range m.Methods {
		f := &m.Methods[i]
		switch {
		case f.invalid != nil:
			return nil, f.invalid
		case f.around != nil:
			continue
		case f.kind != task:
			return nil, fmt.Errorf("the %s %q cannot run on a worker, which has no data: pass only tasks and typed.Around", f.kind, f.name)
		case f.policy.Remote:
			return nil, fmt.Errorf("the task %q has no function: list Remote on the nodes, and pass By to the worker", f.name)
		case f.service == "":
			return nil, fmt.Errorf("the task %q has no Service: declare it with that of the nodes", f.name)
		}
		for _, name := range slices.Concat([]string{f.name}, f.formerly) {
			if slices.Contains(names[f.service], name) {
				return nil, fmt.Errorf("the task %q is implemented twice, and only the first would ever run: remove one", name)
			}
			names[f.service] = append(names[f.service], name)
		}
	}
	if len(names) == 0 {
		return nil, errors.New("the worker has no task: pass the result of a task's By")
	}
	return names, nil
}

func (m remoteTasks) Run(ctx context.Context, run taskcall.Run, service, name string, args []byte) (result taskcall.Value, _ error) {
	i := slices.IndexFunc(m.Methods, func(f Method) bool { return f.kind == task && f.service == service && f.answersTo(name) })
	if i < 0 {
		return result, fmt.Errorf("the worker has no task %q", name)
	}
	f := m.Methods[i]
	if f.takes.isJSON {
		if path := f.takes.ignored(args, f.takes.shape.Survey(args).Unknown); path != "" {
			Logger(ctx).Warn("the task runs without an argument that this worker's release lacks: deploy workers before the nodes set a new field", "argument", path)
			try, _ := taskcall.TryOf(ctx)
			if worker, ok := try.(taskcall.OnWorker); ok {
				worker.Ignoring(path)
			}
		}
	}
	f.task = func(ctx context.Context, run Run, _ header.Envelope, args []byte) (_ []byte, err error) {
		result, err = f.halves.call(ctx, run, args)
		return nil, err
	}
	_, err := m.withArounds(&f).task(ctx, Run(run), header.Envelope{}, args)
	return result, err
}
