package messages

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// The body of a command with wire.CallDeliver is an operator's (package operator), a tasks.Relay, or one of
//
//	'D' source | messages                          each: number u64 | owner | uvarint len, command
//	'E' source | picked u64 | u8 fence | messages  each: number u64 | owner | uvarint len, calls.Notes and from | uvarint len, command
//	'F' as 'E'                                     each: number u64 | id u64 | the rest as in 'E'
//
// The reply to each is a Receipt.
//
// A message's number is usually its ID. But a restore may bring back a message that has run, which then needs a higher
// number, or the target would skip it. So does a message that an operator has parked and retried. 'F' carries the
// original ID too, so that a handler can still tell which message this is, and when it was sent.
const (
	opDeliver        = 'D'
	opDeliverFenced  = 'E'
	opDeliverWithIDs = 'F'
)

func isDelivery(op byte) bool {
	return op == opDeliver || op == opDeliverFenced || op == opDeliverWithIDs
}

// Source is the partition that a delivery comes from.
//
//	service u32 | partition u16
type Source [6]byte

// NewSource returns partition p of a service as a Source.
func NewSource(service uint32, p ring.Partition) Source {
	return Source([]byte(hidden.Outbox(service, p)[len(hidden.Outboxes):]))
}

// SourceOf reads the body of a command with wire.CallDeliver; false unless that is a delivery.
func SourceOf(body []byte) (Source, bool) {
	if len(body) <= 1+len(Source{}) || !isDelivery(body[0]) {
		return Source{}, false
	}
	return Source(body[1:]), true
}

// IsDoubted reports whether a delivery says that an earlier try of its batch has had no answer.
func IsDoubted(body []byte) bool {
	const fence = 1 + len(Source{}) + 8
	return len(body) > fence && body[0] != opDeliver && body[fence] != 0
}

func (s Source) key(tag byte) []byte { return slices.Concat([]byte(hidden.Prefix), []byte{tag}, s[:]) }

// Delivery returns the command that delivers b.
func (b *Batch) Delivery(from Source) wire.Call {
	if b.greeting {
		return b.Inquiry(from)
	}
	const overhead = 96 // of a message with a chain
	op := b.op()
	body := append(make([]byte, 0, 16+b.Bytes+overhead*len(b.Calls)), op)
	body = append(body, from[:]...)
	if b.fenced {
		body = append(hidden.AppendNumbers(body, b.Picked), 0)
		if b.Doubted {
			body[len(body)-1] = 1
		}
	}
	for i := range b.Calls {
		c := &b.Calls[i]
		body = hidden.AppendNumbers(body, c.Number)
		if op == opDeliverWithIDs {
			body = hidden.AppendNumbers(body, cmp.Or(c.FirstDue, c.ID))
		}
		body = c.Owner.Append(body)
		if b.fenced {
			body = b.appendOrigin(body, c)
		}
		body = wire.AppendBytes(body, c.Body)
	}
	return wire.Call{Bucket: b.Calls[0].Bucket, Key: b.Calls[0].Key, Flags: wire.CallDeliver, Body: body}
}

// appendOrigin appends the notes of a message, and its From.
func (b *Batch) appendOrigin(body []byte, c *calls.Call) []byte {
	origin := c.AppendNotes(make([]byte, 0, 2*calltrace.Size+calls.SignedSize), b.notes())
	return wire.AppendBytes(body, append(origin, c.From...))
}

// notes returns those that all members can read.
func (b *Batch) notes() (set calls.Notes) {
	if b.traceVersion > 0 {
		set |= calls.TraceNote
	}
	if b.chained {
		set |= calls.ChainNote
	}
	if b.traceVersion >= calltrace.StateVersion {
		set |= calls.TraceStateNote
	}
	return set
}

// Inquiry returns a command that gets the same receipt as Delivery, and writes nothing: its only message has the number 0.
func (b *Batch) Inquiry(from Source) wire.Call {
	inquiry := Batch{Calls: []calls.Call{{Owner: b.Calls[0].Owner}}, fenced: b.fenced}
	return inquiry.Delivery(from)
}

func parseMessage(b []byte, op byte) (c calls.Call, rest []byte, ok bool) {
	if len(b) < 8 {
		return c, nil, false
	}
	c = calls.Call{Kind: calls.Message, Number: binary.BigEndian.Uint64(b)}
	b = b[8:]
	if op == opDeliverWithIDs {
		if len(b) < 8 {
			return c, nil, false
		}
		c.FirstDue = binary.BigEndian.Uint64(b)
		b = b[8:]
	}
	c.Owner, rest, ok = hidden.ParseOwner(b)
	if ok && op != opDeliver {
		var origin []byte
		origin, rest, ok = wire.CutBytes(rest)
		c.From = c.CutNotes(origin, calls.DeliveryNotes)
	}
	if ok {
		c.Body, rest, ok = wire.CutBytes(rest)
	}
	return c, rest, ok
}

// Receipt is a target's reply to a delivery.
//
//	last u64 | fence u64 | rest: cause     only the first field in reply to opDeliver
type Receipt struct {
	Last uint64 // the number of the last message from that partition that has run
	// Fence says that tries which were picked before it run nothing any more. A try sets it if an earlier one has had no
	// answer. That ends the doubt at once, however long the messages take to run.
	Fence uint64
	Cause string // why the next message has not run; empty if it was merely left for the next delivery
	Bare  bool   // it is a reply to opDeliver
}

// ParseReceipt reads the reply to a delivery.
func ParseReceipt(reply []byte) (*Receipt, error) {
	switch {
	case len(reply) == 8:
		return &Receipt{Last: binary.BigEndian.Uint64(reply), Bare: true}, nil
	case len(reply) < 16:
		return nil, errors.New("the reply to a delivery does not parse")
	}
	return &Receipt{Last: binary.BigEndian.Uint64(reply), Fence: binary.BigEndian.Uint64(reply[8:]), Cause: string(reply[16:])}, nil
}

func (r *Receipt) encode() []byte {
	reply := hidden.AppendNumbers(make([]byte, 0, 16), r.Last)
	if r.Bare {
		return reply
	}
	return append(hidden.AppendNumbers(reply, r.Fence), calls.Shorten(r.Cause)...)
}
