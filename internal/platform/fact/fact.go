// Package fact reads what an error says only in its text. An error travels between nodes as a code and a message, so
// releases tell some errors of one code apart by their wording. Those words must never change. Give a new fact a code
// or a field instead. The package does no I/O.
package fact

import (
	"errors"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Fact is the words by which an error states something. Whoever makes such an error puts them in its message.
type Fact string

// The facts. Two more are for callers, who test for them with errors.Is: see wire.DeclaredError and wire.ErrKeyReused.
const (
	// NoMemory is a lack of memory that may pass.
	NoMemory Fact = "the node's memory for requests and replies is in use: try again, with fewer or smaller ones at a time"
	// ExceedsMemory is a lack of memory that no retry will overcome.
	ExceedsMemory Fact = "this needs all or nearly all of the node's"
	// Panicked is a panic of a service's code.
	Panicked Fact = wire.PanicText
	// ForEndUser is an error of a handler that its end user may read.
	ForEndUser Fact = "for the end user: "
	// ReadOnly is a write that a standby has refused.
	ReadOnly Fact = wire.ReadOnly
	// CrossSlot is a request for keys of several partitions.
	CrossSlot Fact = "the keys are in different partitions: give them the same {tag}"
	// UnderWay is a message that an operator cannot withdraw yet.
	UnderWay Fact = "the message is on its way, and may have run at its target"
	// TooFewReplicas is a request for more replicas than there are, which has not run.
	TooFewReplicas Fact = wire.CannotBeMet
	// Undecodable is a stored value that does not decode. The error may quote it.
	Undecodable Fact = "a stored "
)

// In reports whether err states f. err may be nil, and may have come from any node.
func (f Fact) In(err error) bool {
	if err == nil {
		return false
	}
	var e wire.Error
	if coded, ok := errors.AsType[*wire.Error](err); ok {
		e = *coded
	}
	words := string(f)
	switch f {
	case NoMemory:
		return e.Message == words
	case ExceedsMemory, ForEndUser:
		return strings.HasPrefix(e.Message, words)
	case Panicked:
		return e.Code == wire.Internal && strings.HasPrefix(e.Message, words)
	case ReadOnly:
		return e.Code == wire.Refused && strings.Contains(err.Error(), words)
	case CrossSlot:
		return e.Code == wire.BadRequest && strings.Contains(err.Error(), words)
	case UnderWay:
		return errors.Is(err, &wire.Error{Code: wire.Conflict}) && strings.Contains(err.Error(), words)
	case TooFewReplicas: // also in the error of an HTTP client, which has no wire.Error
		return strings.Contains(err.Error(), words)
	case Undecodable: // also after a handler has formatted the error with %v
		return strings.Contains(err.Error(), wire.Corrupt.String()+": "+words)
	}
	return false
}
