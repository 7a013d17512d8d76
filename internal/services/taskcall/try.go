package taskcall

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/txstate"
)

const (
	// Capability says that all members read a header.Envelope.
	Capability = "task-control"
	// RelayVersion of Capability says that all members let a try outlast the lead under which it began.
	RelayVersion = 2
	// NumberedVersion of Capability says that all members recognize a relayed command that a try sends again.
	NumberedVersion = 3
)

// ErrCanceled is typed.ErrCanceled.
var ErrCanceled error = &wire.DeclaredError{Code: "canceled", Status: 409}

// ErrMayHaveRun is typed.ErrMayHaveRun. Its status makes it a failure and no refusal, so a run that it ends raises an alert.
var ErrMayHaveRun error = &wire.DeclaredError{Code: "may_have_run", Status: 500}

// QuotesTry reports whether err is a declared error whose text may quote that of a try. End users see declared errors, but
// must not see that text.
func QuotesTry(err error) bool { return errors.Is(err, ErrExpired) || errors.Is(err, ErrMayHaveRun) }

// ErrFenced refuses a command of a try that no longer counts.
var ErrFenced = fmt.Errorf("%w: this try of the task is over, and its command has not run: return from the task", ErrCanceled)

// ErrNoPermit ends a try that has not run, because it has waited for its Limit as long as Policy.Patience allows.
var ErrNoPermit error = &wire.DeclaredError{Code: "no_permit", Status: 503}

// SilenceError is the cause with which the context of a try is cancelled when it misses its Heartbeat. It matches
// neither context.Canceled, which stands for an interruption and costs no try, nor context.DeadlineExceeded, which
// stands for the Timeout.
type SilenceError struct {
	Heartbeat time.Duration
	Note      string // the note that the try has passed to its last Beat
}

func (e *SilenceError) Error() string {
	text := fmt.Sprintf("the try has not called typed.Beat within its Heartbeat of %v", e.Heartbeat)
	if e.Note != "" {
		text += fmt.Sprintf(", and its last note was %q", e.Note)
	}
	return text
}

// Blame returns the failure of a try that has returned err after it was cancelled for e. err is most likely just the
// result of that, and only its text is kept. Otherwise a RetryAfter in err would keep the try from being counted, and a
// task that always hangs would never run out of tries.
func (e *SilenceError) Blame(err error) error {
	if errors.Is(err, e) {
		return errors.New(err.Error())
	}
	return fmt.Errorf("%w: %v", e, err)
}

// CheckService fails unless a task of the service own may run a command of service.
func CheckService(own, service string) error {
	if service != own {
		return permanentError{wire.Errorf(wire.BadRequest, "a task of service %q runs a command of %q, and can run only those of its own key: use Do", own, service)}
	}
	return nil
}

// permanentError is like those of vnodes.Permanent.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

func (permanentError) Is(target error) bool { return target == txstate.ErrPermanent }

// Try is a node or a worker, as one try of a task has it.
type Try interface {
	// Command runs cmd for the task's key, unless the try is over. It fails if service is not the task's.
	Command(ctx context.Context, service string, cmd []byte) (reply []byte, err error)
	// Beat is typed.Beat.
	Beat(note string)
	Logger() *slog.Logger
	// Postpone says that the try calls the task's function only after a wait, so that its Limit keeps later tries apart.
	Postpone(wait time.Duration)
}

// OnNode is a Try that runs on a node.
type OnNode interface {
	// Process is equal for the tries that one node runs between its start and its end.
	Process() any
	// CheckDeadline returns the task's failure if its Within has ended. A try that has waited after Postpone must call it.
	CheckDeadline() error
}

// OnWorker is a Try that runs on a worker.
type OnWorker interface {
	// Ignoring tells the nodes that the function runs without an argument, because the worker's release lacks it.
	Ignoring(argument string)
}

// Skipper is a Try whose node may be told to skip time, in a simulation.
type Skipper interface{ Skipped() time.Duration }

type tryKey struct{}

// WithTry returns the context of a try.
func WithTry(ctx context.Context, try Try) context.Context {
	return context.WithValue(ctx, tryKey{}, try)
}

// TryOf returns the try that ctx belongs to; false if there is none.
func TryOf(ctx context.Context) (Try, bool) {
	try, ok := ctx.Value(tryKey{}).(Try)
	return try, ok
}
