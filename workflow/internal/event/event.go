package event

import (
	"encoding/json"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Internal declares a command that no client may call.
func Internal[A any](service, name string) typed.Command[A, struct{}] {
	return typed.Command[A, struct{}]{Service: service, Name: name, Internal: true}
}

// Answer brings the outcome of any step to its run.
func Answer[R any](service string) typed.Command[typed.Answer[R], struct{}] {
	return Internal[typed.Answer[R]](service, runcalls.Answer)
}

// Child starts or retries a child.
func Child(service string) typed.Command[ChildStart, struct{}] {
	return Internal[ChildStart](service, runcalls.Child)
}

// CancelChild cancels a child for its parent.
func CancelChild(service string) typed.Command[record.Parent, struct{}] {
	return Internal[record.Parent](service, "workflow.cancel-child")
}

// These four are timers, each under the name of its command.

// Resume has the function replayed.
func Resume(service string) typed.Command[struct{}, struct{}] {
	return Internal[struct{}](service, runcalls.Resume)
}

// Overdue warns of a run that takes too long.
func Overdue(service string) typed.Command[struct{}, struct{}] {
	return Internal[struct{}](service, "workflow.overdue")
}

// Timeout cancels a run at its deadline.
func Timeout(service string) typed.Command[struct{}, struct{}] {
	return Internal[struct{}](service, runcalls.Timeout)
}

// Forget removes a run that has ended.
func Forget(service string) typed.Command[struct{}, struct{}] {
	return Internal[struct{}](service, runcalls.Forget)
}

// SetTimer sets the timer of Resume, Overdue, Timeout or Forget.
func SetTimer(tx *ringcore.Tx, c typed.Command[struct{}, struct{}], after time.Duration) {
	tx.Fail(c.At(tx, c.Name, tx.Now().Add(after), struct{}{}))
}

// Tried brings the outcome of a try to its batch.
func Tried(service string) typed.Command[typed.Tried, struct{}] {
	return Internal[typed.Tried](service, runcalls.Tried)
}

// Pump is the timer of a batch. Its name and its argument are the tag of the step.
func Pump(service string) typed.Command[string, struct{}] {
	return Internal[string](service, runcalls.Pump)
}

// AnswerStep sends the outcome of a child to its parent.
func AnswerStep(tx *ringcore.Tx, p *record.Parent, value json.RawMessage, problem *typed.Problem) {
	answer := typed.Answer[json.RawMessage]{Tag: p.Tag, Value: value, Problem: problem}
	tx.Fail(Answer[json.RawMessage](p.Service).Send(tx, p.Key, answer))
}

// ChildStart is a parent's message to its child's key.
type ChildStart struct {
	Workflow string          `json:"workflow"`
	Args     json.RawMessage `json:"args"`
	Caller   string          `json:"caller,omitempty"` // the parent's, so that a child joins no run of another end user
	Parent   record.Parent   `json:"parent"`
	Seed     string          `json:"seed,omitempty"`
	Afresh   int64           `json:"afresh,omitzero"` // as in the parent's origin
	Bulk     bool            `json:"bulk,omitzero"`   // likewise
	Retry    *RetryOptions   `json:"retry,omitempty"` // the step has failed, and begins again
}

// Origin returns that of the child.
func (c *ChildStart) Origin() record.Origin {
	return record.Origin{Workflow: c.Workflow, Args: c.Args, Caller: c.Caller, Seed: c.Seed, Parent: record.Derive(c.Parent.Service, c.Parent.Key), Afresh: c.Afresh, Bulk: c.Bulk}
}

// RetryOptions are the arguments of a retry.
type RetryOptions struct {
	Workflow string `json:"workflow,omitempty"` // the run must be one of this
	Afresh   bool   `json:"afresh,omitzero"`
	// Bulk says that nobody has looked at this run. If it has ended, it is skipped unless it has run out of tries,
	// and starts afresh only if it has been undone.
	Bulk     bool `json:"bulk,omitzero"`
	Children bool `json:"children,omitzero"` // Bulk does not skip a child

	ByParent   bool `json:"-"` // Bulk skips nothing, since a step waits for the run
	Uncanceled bool `json:"-"` // the run has ended by its parent's cancel, which is taken back
}

// Forced reports whether somebody has asked for this very run to start afresh.
func (o RetryOptions) Forced() bool { return o.Afresh && !o.Bulk }
