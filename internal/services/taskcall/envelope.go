package taskcall

import (
	"bytes"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	// Capability says that all members read an Envelope.
	Capability = "task-control"
	// RelayVersion of Capability says that all members let a try outlast the lead under which it began.
	RelayVersion = 2

	// To an older release the marker reads as the name of a task that it lacks, which then waits.
	marker = "\x0e\x00task-envelope"
)

// Envelope is what one task has besides its method and arguments. Most tasks have none.
//
//	marker | u8 canceled | uvarint len, name | uvarint len, head | rest: the task
type Envelope struct {
	Canceled bool
	Name     string // for Tx.Cancel; empty if it has none
	Head     []byte // of its answer, as in package question; empty unless it was asked
}

// Asked reports whether the task's outcome is an answer.
func (e Envelope) Asked() bool { return len(e.Head) > 0 }

// Needed reports whether e says anything.
func (e Envelope) Needed() bool { return e.Name != "" || e.Asked() }

// Wrap returns a task inside e.
func (e Envelope) Wrap(task []byte) []byte {
	b := make([]byte, 0, len(marker)+8+len(e.Name)+len(e.Head)+len(task))
	b = append(b, marker...)
	if e.Canceled {
		b = append(b, 1)
	} else {
		b = append(b, 0)
	}
	b = wire.AppendString(b, e.Name)
	b = wire.AppendBytes(b, e.Head)
	return append(b, task...)
}

// Unwrap undoes Wrap. If body has no envelope, it returns the zero one and body.
func Unwrap(body []byte) (e Envelope, task []byte) {
	rest, marked := bytes.CutPrefix(body, []byte(marker))
	if !marked || len(rest) == 0 {
		return Envelope{}, body
	}
	canceled := rest[0] == 1
	name, rest, hasName := wire.CutBytes(rest[1:])
	head, task, hasHead := wire.CutBytes(rest)
	if !hasName || !hasHead {
		return Envelope{}, body
	}
	return Envelope{Canceled: canceled, Name: string(name), Head: head}, task
}

// idMarker precedes the ID of a task on its way to Tx.Start. It is never stored: the host moves the ID into the task's
// record, where older releases find it too.
const idMarker = "\x08\x00task-id"

// WithID returns a task, with or without an envelope, whose run.ID follows from id.
func WithID(id string, task []byte) []byte {
	return append(wire.AppendString([]byte(idMarker), id), task...)
}

// CutID undoes WithID. If body has no ID, it returns "" and body.
func CutID(body []byte) (string, []byte) {
	rest, marked := bytes.CutPrefix(body, []byte(idMarker))
	id, task, whole := wire.CutBytes(rest)
	if !marked || !whole {
		return "", body
	}
	return string(id), task
}
