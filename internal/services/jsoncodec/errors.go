package jsoncodec

import "errors"

// ErrUndecodable matches the error of a stored value that is intact, but not of the type that the program expects.
var ErrUndecodable = errors.New("a stored value does not decode")

// The kind of the warning about such a value, and the end of its text.
const (
	UndecodableKind   = "undecodable"
	UndecodableAdvice = ". If a release has changed a field's type, let it read both forms, or give the field a new name. " +
		"To erase the key, run ringcore service purge"
)
