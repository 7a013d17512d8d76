package typed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/internal/services/header"
)

// Around declares an interceptor (middleware) for the tasks of a service. fn wraps each try (attempt) of every task,
// including tasks that run as a workflow's step or as an item of a batch. Use it to log, record metrics, add values to
// the context, or translate errors. List the result among the service's methods:
//
//	typed.Around(func(ctx context.Context, run typed.Run, task string, next func(context.Context) error) error {
//		began := time.Now()
//		err := next(ctx)
//		typed.Logger(ctx).Info("try ended", "took", time.Since(began), "err", err)
//		return err
//	})
//
// The parameter task is the task's Name, and run.ID identifies the task across its tries. Calling next runs the task's
// function; pass it ctx, or a context derived from ctx. The error that fn returns becomes the error of the try. If you
// wrap the error of next, use %w, so that [Permanent], [RetryAfter] and [NewError] keep their effect. fn may also fail
// the try by returning an error without calling next.
//
// fn cannot turn a failure into a success, because it has no way to supply the task's result. If fn returns nil without
// calling next, or after next has failed, the try fails anyway. fn cannot retry either: a second call of next does not
// run the task, and makes the try fail. Leave retries to the task's Retry.
//
// If a service lists several Arounds, the first is the outermost. If the task panics, the panic passes through fn,
// which may recover it and return an error. Time spent in fn counts towards the task's Timeout and Heartbeat.
func Around(fn func(ctx context.Context, run Run, task string, next func(context.Context) error) error) Method {
	if fn == nil {
		return Invalid(errors.New("typed.Around has a nil function: pass one, or remove it from the service's methods"))
	}
	return Method{around: fn}
}

type (
	aroundFunc func(ctx context.Context, run Run, task string, next func(context.Context) error) error
	// taskFunc runs a task with encoded arguments, and returns the command that takes its result.
	taskFunc func(ctx context.Context, run Run, e header.Envelope, args []byte) (then []byte, err error)
)

// noteIfPlain sets plainAmong in the methods of a Service.
func (m Methods) noteIfPlain() {
	among := len(m)
	if slices.ContainsFunc(m, func(f Method) bool { return f.around != nil }) {
		among = 0
	}
	for i := range m {
		m[i].plainAmong = among
	}
}

// withArounds returns the task f, wrapped in the Arounds of m.
func (m Methods) withArounds(f *Method) *Method {
	if f.plainAmong == len(m) { // else m has an Around, or is not the list that Service has made
		return f
	}
	for i := len(m) - 1; i >= 0; i-- {
		if m[i].around != nil {
			wrapped := *f
			wrapped.task = m[i].around.wrap(f.policy.Name, f.task) // f.name may be a former one
			f = &wrapped
		}
	}
	return f
}

func (around aroundFunc) wrap(name string, inner taskFunc) taskFunc {
	return func(ctx context.Context, run Run, e header.Envelope, args []byte) ([]byte, error) {
		call := &nextCall{run: func(ctx context.Context) ([]byte, error) { return inner(ctx, run, e, args) }}
		defer call.close() // also after a panic
		err := around(ctx, run, name, call.next)
		call.close()
		return call.outcome(err)
	}
}

var (
	errNextTwice   = errors.New("typed.Around has called next twice: call it once, and leave retries to the task's Retry")
	errNextTooLate = errors.New("typed.Around has called next after it had returned, so the task has not run: call next before returning")
	errNextSkipped = errors.New("typed.Around has returned nil without calling next, so the task has no result: call next, or return an error")
	errNextAborted = errors.New("the task has panicked")
)

// nextCall is the argument next of one call of an Around. The Around may call it from any goroutine.
type nextCall struct {
	run     func(context.Context) ([]byte, error)
	running sync.WaitGroup

	mu     sync.Mutex // guards these two
	calls  int
	closed bool

	// The first call of next sets these.
	then []byte
	err  error
}

func (c *nextCall) next(ctx context.Context) error {
	if err := c.begin(); err != nil {
		return err
	}
	defer c.running.Done()
	c.err = errNextAborted // unless run returns
	c.then, c.err = c.run(ctx)
	return c.err
}

func (c *nextCall) begin() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return errNextTooLate
	}
	c.calls++
	if c.calls > 1 {
		return errNextTwice
	}
	c.running.Add(1)
	return nil
}

// close refuses further calls, and waits for one that the Around has left running. Otherwise the task's function would
// outlast its try, and so escape its AtOnce and its Limit.
func (c *nextCall) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.running.Wait()
}

// outcome returns that of the try, after close. returned is the error of the Around. Where the Around has hidden an
// error of the task, that keeps its effect: a Permanent one may mean that the work must not be repeated.
func (c *nextCall) outcome(returned error) (then []byte, err error) {
	switch {
	case c.calls > 1 && c.err != nil:
		return nil, fmt.Errorf("%w. The first call has failed: %w", errNextTwice, c.err)
	case c.calls > 1:
		return nil, errNextTwice
	case returned != nil:
		return nil, returned
	case c.calls == 0:
		return nil, errNextSkipped
	case c.err != nil:
		return nil, fmt.Errorf("typed.Around has returned nil, and must return the error of next: %w", c.err)
	}
	return c.then, nil
}
