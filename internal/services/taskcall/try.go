package taskcall

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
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

// ErrFenced refuses a command of a try that no longer counts.
var ErrFenced = fmt.Errorf("%w: this try of the task is over, and its command has not run: return from the task", ErrCanceled)

// ErrNoPermit ends a try that has not run, because it has waited for its Limit as long as Policy.Patience allows.
var ErrNoPermit error = &wire.DeclaredError{Code: "no_permit", Status: 503}

// Try is the host as one try of a task has it.
type Try interface {
	// Command runs cmd for the task's key, unless the try is over. It fails if service is not the task's.
	Command(ctx context.Context, service string, cmd []byte) (reply []byte, err error)
	// Beat is typed.Beat.
	Beat(note string)
	// Process is equal for the tries that one node runs between its start and its end.
	Process() any
	Logger() *slog.Logger
	// Postpone says that the try calls the task's function only after a wait, so that its Limit keeps later tries apart.
	Postpone(wait time.Duration)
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
