package header

import (
	"encoding/binary"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	maxUser = 255 // bytes in the name of an end user
	maxOnce = 255 // bytes in an idempotency key

	// usualSize is the room on the stack in which a header is put together. A longer one costs an allocation.
	usualSize = 256
)

// Wrap returns a new body of h and rest. Any marks that rest begins with must be later in the order than those of h.
func (h Header) Wrap(rest []byte) []byte {
	return join(h.append(make([]byte, 0, usualSize)), rest)
}

// Call returns a new body of h, a method's name and its encoded arguments.
func (h Header) Call(method string, args []byte) []byte {
	head := h.append(make([]byte, 0, usualSize))
	return join(wire.AppendString(head, method), args)
}

func join(head, rest []byte) []byte {
	body := make([]byte, 0, len(head)+len(rest))
	return append(append(body, head...), rest...)
}

func (h *Header) append(b []byte) []byte {
	for left := h.Marks & allMarks; left != 0; left &= left - 1 {
		mark := left & -left // the lowest
		b = h.appendFields(append(b, markerOf(mark)...), mark)
	}
	return b
}

func (h *Header) appendFields(b []byte, mark Marks) []byte {
	switch mark {
	case EndUser:
		b = wire.AppendBytes(b, h.User)
	case TaskID:
		b = wire.AppendBytes(b, h.TaskID)
	case Task:
		b = append(b, h.Envelope.stop())
		b = wire.AppendBytes(b, h.Envelope.Name)
		b = wire.AppendBytes(b, h.Envelope.Head)
	case Queue:
		b = wire.AppendBytes(b, h.Queue)
	case Options:
		b = wire.AppendBytes(b, h.Options)
	case Question:
		b = binary.BigEndian.AppendUint32(b, h.Asker.Service)
		b = wire.AppendBytes(b, h.Asker.Bucket)
		b = wire.AppendBytes(b, h.Asker.Key)
		b = wire.AppendBytes(b, h.Asker.Head)
	case Once:
		b = wire.AppendBytes(b, h.Once)
	case Paged:
		b = wire.AppendBytes(b, h.Window.From)
		b = binary.BigEndian.AppendUint32(b, h.Window.Items)
	}
	return b
}

// WithUser adds the name of an end user to body. It refuses the empty name, which would make the call a trusted one.
func WithUser(name string, body []byte) ([]byte, error) {
	if name == "" || len(name) > maxUser {
		return nil, wire.Errorf(wire.BadRequest, "the end user's name has %d bytes, and must have 1 to %d: name users by an id", len(name), maxUser)
	}
	return Header{Marks: EndUser, User: []byte(name)}.Wrap(body), nil
}

// WithOnce adds an idempotency key to body. An empty key adds nothing.
func WithOnce(key string, body []byte) ([]byte, error) {
	switch {
	case key == "":
		return body, nil
	case len(key) > maxOnce:
		return nil, wire.Errorf(wire.BadRequest, "the idempotency key is %d bytes long, over %d: use a UUID or a hash", len(key), maxOnce)
	}
	return Header{Marks: Once, Once: []byte(key)}.Wrap(body), nil
}
