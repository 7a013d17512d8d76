package work

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/txstate"
)

// maxMessage is as much of an error's text as any caller is given.
const maxMessage = 16 << 10

// Failure is the error of a function or of a command.
type Failure struct {
	Message      string `json:"message"`
	Code         string `json:"code,omitempty"`           // with status, that of typed.NewError; alone, one of Ringcore's own
	Status       int    `json:"status,omitempty"`         // 400 to 599
	Permanent    bool   `json:"permanent,omitempty"`      // the task is not tried again
	RetryAfterMS *int64 `json:"retry_after_ms,omitempty"` // as typed.RetryAfter
	Interrupted  bool   `json:"interrupted,omitempty"`    // the worker has stopped the function, so the try does not count
	Expired      bool   `json:"expired,omitempty"`        // the worker has stopped the function at its timeout, or for lack of a beat
}

// FailureOf converts err, which is not nil, to its wire form.
func FailureOf(err error) *Failure {
	f := &Failure{Message: shorten(err.Error()), Permanent: errors.Is(err, txstate.ErrPermanent)}
	switch p := question.ProblemOf(err); {
	case p.Declared:
		f.Message = p.Detail
		f.Code = p.Code
		f.Status = p.Status
	case p.Code != wire.ServiceError.String():
		f.Code = p.Code
	}
	if busy, ok := errors.AsType[*taskcall.BusyError](err); ok {
		f.RetryAfterMS = new(Milliseconds(busy.Pause))
	}
	return f
}

func shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxMessage)], "") }

func (f *Failure) check() error {
	declared := wire.DeclaredError{Code: f.Code, Status: f.Status}
	code := wire.CodeNamed(f.Code)
	isOwn := f.Status == 0 && code != wire.OK && code.String() == f.Code
	hasCode := f.Code != "" || f.Status != 0
	if hasCode && !isOwn && !declared.Valid() {
		return badRequest("the error has the code %.64q and the status %d: give 1 to 64 of a-z, 0-9 and _, a letter first, "+
			"with a status from 400 to 599, or leave both out", f.Code, f.Status)
	}
	return nil
}

// Err undoes FailureOf, except that only the text and the code of the first error are left.
func (f *Failure) Err() error {
	e := &failureError{text: shorten(f.Message), permanent: f.Permanent}
	if e.text == "" { // a task without the text of an error would seem never to have failed
		e.text = "the function has failed"
	}
	switch {
	case f.Status != 0:
		e.coded = &wire.Error{Code: wire.ServiceError, Message: fmt.Sprintf("%s (%d): %s", f.Code, f.Status, e.text)}
	case f.Code != "":
		e.coded = wire.Errorf(wire.CodeNamed(f.Code), "%s", strings.TrimPrefix(e.text, f.Code+": "))
	}
	if f.RetryAfterMS != nil {
		return &taskcall.BusyError{Err: e, Pause: Duration(*f.RetryAfterMS)}
	}
	return e
}

type failureError struct {
	text      string
	coded     error // nil if it has no code
	permanent bool
}

func (e *failureError) Error() string { return e.text }

func (e *failureError) Unwrap() error { return e.coded }

func (e *failureError) Is(target error) bool { return e.permanent && target == txstate.ErrPermanent }
