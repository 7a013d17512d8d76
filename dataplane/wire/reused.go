package wire

import (
	"errors"
	"strings"
)

// ErrKeyReused matches a [KeyReusedError], also after it has travelled as an Error.
var ErrKeyReused = errors.New("the idempotency key belongs to another request")

// keyReusedStart begins the message of a KeyReusedError, in all releases.
const keyReusedStart = `the idempotency key "`

// KeyReusedError refuses a request whose idempotency key is that of another request, which has run. It travels as a
// BadRequest, and is known by its message.
type KeyReusedError struct{ Key string }

func (k *KeyReusedError) Error() string { return k.Unwrap().Error() }

// Unwrap returns the Error that k travels as.
func (k *KeyReusedError) Unwrap() error {
	return Errorf(BadRequest, "the idempotency key %q belongs to an earlier request, which has run, with another command or other arguments; "+
		"this one has not run. If it is a repeat, do not send it under a new key: it would run twice", k.Key)
}

func (e *Error) keyReused() bool {
	return e.Code == BadRequest && strings.HasPrefix(e.Message, keyReusedStart)
}
