package header

import (
	"encoding/binary"
	"math/bits"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Parse takes the accepted marks off the start of body. It stops at a mark that is not accepted, is out of order or is
// malformed. Both results point into body.
func Parse(body []byte, accepted Marks) (h Header, rest []byte) {
	for left := accepted & allMarks; left != 0 && MayBeMarked(body); {
		i := bits.TrailingZeros16(uint16(left))
		mark := Marks(1) << i
		left &^= mark
		if !hasMarker(body, markers[i]) {
			continue
		}
		longer, rest, ok := h.with(mark, body[len(markers[i]):])
		if !ok {
			break
		}
		h, body = longer, rest
		if Coverage.Has(mark) {
			left &^= Coverage
		}
		if mark == Leader {
			left &^= EndUser // the entrances would not see it there
		}
	}
	return h, body
}

const allMarks = Marks(1)<<len(markers) - 1

// MayBeMarked is false for most bodies. Parse finds no mark in those, so a caller can spare itself the Header.
func MayBeMarked(body []byte) bool { return len(body) > 2 && body[1] == 0 }

func hasMarker(body []byte, marker string) bool {
	return len(body) >= len(marker) && body[0] == marker[0] && string(body[:len(marker)]) == marker
}

// with returns h with one more mark, whose fields b begins with, and the bytes after those. With a pointer receiver, the
// compiler would move every parsed body to the heap.
func (h Header) with(mark Marks, b []byte) (_ Header, rest []byte, ok bool) {
	h.Marks |= mark
	switch mark {
	case EndUser:
		h.User, rest, ok = wire.CutBytes(b)
		ok = ok && len(h.User) > 0
	case TaskID:
		h.TaskID, rest, ok = wire.CutBytes(b)
	case Task:
		h.Envelope, rest, ok = parseEnvelope(b)
	case Queue:
		h.Queue, rest, ok = wire.CutBytes(b)
	case Options:
		h.Options, rest, ok = wire.CutBytes(b)
	case Question:
		h.Asker, rest, ok = cutAsker(b)
	case Once:
		h.Once, rest, ok = wire.CutBytes(b)
		ok = ok && len(h.Once) > 0 && len(h.Once) <= maxOnce
	case Paged:
		h.Window, rest, ok = cutWindow(b)
	default:
		rest, ok = b, true
	}
	return h, rest, ok
}

// markerOf returns the bytes that begin one mark.
func markerOf(mark Marks) string { return markers[bits.TrailingZeros16(uint16(mark))] }

// EnvelopeOf returns the Envelope that Parse finds in the body of a task, without the cost of a whole Header.
func EnvelopeOf(body []byte) Envelope {
	e, _ := CutEnvelope(body)
	return e
}

// CutEnvelope is EnvelopeOf, and also returns the body without that mark.
func CutEnvelope(body []byte) (_ Envelope, rest []byte) {
	marker := markerOf(Task)
	if !hasMarker(body, marker) {
		return Envelope{}, body
	}
	if e, rest, ok := parseEnvelope(body[len(marker):]); ok {
		return e, rest
	}
	return Envelope{}, body
}

// QueueOf returns the queue that the body of a task names; "" if it names none.
func QueueOf(body []byte) string {
	h, _ := Parse(body, Task|Queue)
	return string(h.Queue)
}

// OptionsOf returns the Options that Parse finds in the body of a task, without the cost of a whole Header; nil if it has none.
func OptionsOf(body []byte) []byte {
	_, body = CutEnvelope(body)
	if !MayBeMarked(body) {
		return nil
	}
	h, _ := Parse(body, Queue|Options)
	return h.Options
}

func parseEnvelope(b []byte) (_ Envelope, rest []byte, ok bool) {
	if len(b) == 0 {
		return Envelope{}, nil, false
	}
	name, rest, hasName := wire.CutBytes(b[1:])
	head, rest, hasHead := wire.CutBytes(rest)
	expired := b[0] == stopExpired
	return Envelope{Canceled: b[0] == stopCanceled || expired, Expired: expired, Name: name, Head: head}, rest, hasName && hasHead
}

func cutAsker(b []byte) (_ Asker, rest []byte, ok bool) {
	if len(b) < 4 {
		return Asker{}, nil, false
	}
	bucket, rest, hasBucket := wire.CutBytes(b[4:])
	key, rest, _ := wire.CutBytes(rest)
	head, rest, hasHead := wire.CutBytes(rest)
	return Asker{Service: binary.BigEndian.Uint32(b), Bucket: bucket, Key: key, Head: head}, rest, hasBucket && len(key) > 0 && hasHead
}

func cutWindow(b []byte) (_ Window, rest []byte, ok bool) {
	from, rest, ok := wire.CutBytes(b)
	if !ok || len(rest) < 4 {
		return Window{}, nil, false
	}
	return Window{From: from, Items: binary.BigEndian.Uint32(rest)}, rest[4:], true
}

// NamesUser reports whether body names an end user. Nodes accept such a call from each other, and from no client.
func NamesUser(body []byte) bool { return UserOf(body) != nil }

// FromLeader reports whether body has the mark Leader. Nodes accept such a call from each other, and from no client.
func FromLeader(body []byte) bool { return hasMarker(body, markerOf(Leader)) }

// UserOf returns the end user that body names; nil if it names none.
func UserOf(body []byte) []byte {
	if !hasMarker(body, markerOf(EndUser)) {
		return nil
	}
	h, _ := Parse(body, EndUser)
	return h.User
}

// Method returns the method's name and the arguments of a typed command, query or task; false if body has another form.
// It is for code that shows or checks calls.
func Method(body []byte) (name, args []byte, ok bool) {
	if MayBeMarked(body) {
		_, body = Parse(body, Leader|EndUser|OfTask|Question|Once|JSON)
	}
	return wire.CutBytes(body)
}
