package enduser

import (
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/fact"
)

// Ringcore's own errors may quote keys and values of other users, so an end user reads only what a handler has returned.
// An error travels as a code and a text, and the host tells which are a handler's by putting shownMark before the text.
const (
	// MarksErrors is the version of Capability from which hosts do that.
	MarksErrors = 2

	shownMark = string(fact.ForEndUser)
)

type privateError struct{ error }

func (e privateError) Unwrap() error { return e.error }

// Private returns an error like err that end users do not read, even if a handler passes it on. err may be nil.
func Private(err error) error {
	if err == nil {
		return nil
	}
	return privateError{err}
}

// Mark returns the error that a handler has returned to an end user, as it travels. It marks none that the handler has only
// passed on from Ringcore: a Private one, or one with a code of failure that authors do not give.
func Mark(returned error) error {
	encoded := wire.EncodeService(returned)
	e, _ := errors.AsType[*wire.Error](encoded)
	if needsNoMark(e) || isRingcores(returned) {
		return encoded
	}
	return &wire.Error{Code: e.Code, Message: shownMark + e.Message, Epoch: e.Epoch}
}

func isRingcores(err error) bool {
	if _, private := errors.AsType[privateError](err); private {
		return true
	}
	e, coded := errors.AsType[*wire.Error](err)
	if !coded {
		return false
	}
	switch e.Code {
	case wire.ServiceError, wire.Overload:
		return e.Message != "" // else it is a sentinel, with a text of the handler's around it
	case wire.Corrupt:
		return e.Message == "" // as in the answer of another key
	}
	return e.Code == wire.Internal
}

// needsNoMark reports whether e is known to be for its caller by its form.
func needsNoMark(e *wire.Error) bool {
	_, _, declared := e.Declared()
	return declared || e.Message == "" || e.Is(wire.ErrKeyReused)
}

// Unmark undoes Mark, and reports whether the end user may read the error of a call. version is that of Capability.
// Before MarksErrors, it can only go by the codes that handlers give.
func Unmark(err error, version int) (shown bool, _ error) {
	e, coded := errors.AsType[*wire.Error](err)
	if !coded {
		return false, err
	}
	if fact.ForEndUser.In(e) {
		return true, &wire.Error{Code: e.Code, Message: e.Message[len(shownMark):], Epoch: e.Epoch}
	}
	if needsNoMark(e) {
		return true, e
	}
	mayBeHandlers := e.Code.HTTPStatus() < 500 || e.Code == wire.ServiceError || e.Code == wire.NotSupported
	return version < MarksErrors && mayBeHandlers, err
}
