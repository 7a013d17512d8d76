package typed

import (
	"errors"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
)

// Answer is the outcome of [Command.Ask] or [Task.Ask]: either a value or an error.
//
// An Answer is encoded as JSON, whatever the codec of the method that was asked; see also [AnswerCodec]. So a
// command that takes an Answer[json.RawMessage] can receive the answer of any method.
type Answer[R any] struct {
	Tag     string   `json:"tag"` // the tag that was passed to Ask
	Value   R        `json:"value,omitzero"`
	Problem *Problem `json:"problem,omitempty"` // nil on success
}

// Result returns the value or the error of the command or task that was called with Ask. You can test the error with
// errors.Is, just like an error from [Command.Do].
func (a Answer[R]) Result() (R, error) {
	if a.Problem != nil {
		return a.Value, a.Problem
	}
	return a.Value, nil
}

// ErrCanceled is the outcome of a task or a workflow that was cancelled.
var ErrCanceled = taskcall.ErrCanceled

// Problem is an error that can be stored or sent as JSON. It keeps the code, so errors.Is still matches an error of
// [NewError] or of package ringcore.
type Problem struct {
	Code     string `json:"code"`
	Status   int    `json:"status"`            // as in HTTP
	Detail   string `json:"detail"`            // the error's text; its first 16 KiB
	Declared bool   `json:"declared,omitzero"` // the error was declared with NewError

	byText bool `json:"-"` // see MatchingText
}

// ProblemOf returns err as a Problem, and nil for nil.
func ProblemOf(err error) *Problem {
	if err == nil {
		return nil
	}
	p := question.ProblemOf(err)
	return &Problem{Code: p.Code, Status: p.Status, Detail: p.Detail, Declared: p.Declared}
}

// Error returns the detail, or else the code.
func (p *Problem) Error() string {
	if p.Detail == "" {
		return p.Code
	}
	return p.Detail
}

// Unwrap returns the errors that p matches.
func (p *Problem) Unwrap() []error {
	if p.Declared {
		return []error{&wire.DeclaredError{Code: p.Code, Status: p.Status}, &wire.Error{Code: wire.ServiceError}}
	}
	return []error{&wire.Error{Code: wire.CodeNamed(p.Code)}}
}

// Is reports whether target is an error from [NewError] with the same code as p. See also [Problem.MatchingText].
func (p *Problem) Is(target error) bool {
	if p.byText {
		return p.hasTextOf(target)
	}
	declared, ok := target.(*wire.DeclaredError)
	return ok && p.Declared && declared.Code == p.Code
}

// MatchingText returns a copy of p that errors.Is can also match against errors without a code, such as io.EOF. Only
// the text of such an error can be stored, so the match is by text. The target's text must be a whole part of Detail,
// delimited by ": " or by line breaks, as it is after wrapping with ": %w" or errors.Join. For example, "read file:
// EOF" matches io.EOF, and "unexpected EOF" does not.
//
// If p is Declared, the copy still matches only by code. The errors of workflow steps already match by text, without a
// call of MatchingText.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (p *Problem) MatchingText() *Problem {
	matching := *p
	matching.byText = !p.Declared
	return &matching
}

func (p *Problem) hasTextOf(target error) bool {
	if _, coded := errors.AsType[*wire.Error](target); coded || ProblemOf(target).Declared {
		return false
	}
	parts := func(text string) string { return ": " + strings.ReplaceAll(text, "\n", ": ") + ": " }
	return strings.Contains(parts(p.Detail), parts(target.Error()))
}
