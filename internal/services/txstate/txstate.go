// Package txstate lets typed and workflow reach the host of a vnodes.Tx, so that package vnodes exports nothing for their
// sake. It does no I/O.
package txstate

import (
	"errors"
	"time"
)

// Tx is the underlying type of vnodes.Tx. C is the state of its call.
type Tx[C any] struct{ call C }

// Call returns the state of t. vnodes.Tx does not inherit this method.
func (t *Tx[C]) Call() *C { return &t.call }

// Of returns a copy of the state of a vnodes.Tx, whose field Host implements Settings and Runs. In a command, its field
// Writer leads to Workflows. The caller need not name the type C.
func Of[T ~struct{ call C }, C any](tx *T) C { return Tx[C](*tx).call }

// Settings are the settings of the call's service.
type Settings interface {
	// DropsUnknownFields reports whether the service has the setting unknown-fields=warn.
	DropsUnknownFields() bool
}

// RunCheck is how the check of a key's workflow run tells its caller more than an error. The caller is "service check", or
// the sample that a node replays after its start.
type RunCheck struct {
	// FitOnly is set by the caller. It asks only whether an open run would be held, which costs less than a full check.
	FitOnly bool

	// The check sets the rest.
	Functions []Function // all that the service declares; not to be changed
	Function  Function   // on which the run would go on; zero if on none
	Failed    bool       // it would do so only in a retry
	Misfits   bool       // the check's error says why the run would be held
}

// Function names a function of a workflow.
type Function struct {
	Workflow string `json:"workflow"`
	Earlier  int    `json:"earlier,omitzero"` // its number among those of workflow.Earlier, from 1; 0 for the current one
	Name     string `json:"name,omitempty"`   // of an earlier one, in Go
}

// ErrPermanent is what the errors of vnodes.Permanent are.
var ErrPermanent = errors.New("permanent failure")

// TaskOptions are the fields that an author may be tempted to change for one call, in a copy of a task's declaration. That
// has no effect: a stored task runs with the declaration that the service lists, and with what was passed to its With.
type TaskOptions struct {
	Timeout, Heartbeat time.Duration
	WorkerTimeout      time.Duration
	Retry              TaskRetry
	AtMostOnce         bool
}

// TaskRetry is the one declaration of a task's retry policy. typed.Retry documents its fields.
type TaskRetry struct {
	Tries    int
	For      time.Duration
	MaxPause time.Duration

	FirstPause time.Duration
	Factor     float64
}

// FailedTries is what a task has been through.
type FailedTries struct {
	Count     int // without those that have asked for a later try
	LastError string
}

// Failing tells status and metrics of a task that waits for another try.
type Failing struct {
	FailedTries
	Task  string
	Since time.Time // when the task was started
	Until time.Time // the note does not count from then on: an older release ends the task and leaves its note
}

// Map is what a stream can ask of a map that its handler scans.
type Map interface {
	// BirthsAt describes the key prefix+key, among the keys with that prefix.
	BirthsAt(prefix, key string) (Births, error)
}

// Births are the stamp times at which entries were created, however often they have been overwritten since.
type Births struct {
	Exists bool   // the key has an entry
	Own    uint64 // of that entry; of a deleted one, a time up to its deletion; 0 if nothing is known of the key
	Last   uint64 // of the last entry up to the key; 0 if there is none
}
