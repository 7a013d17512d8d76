package hidden

import (
	"encoding/binary"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// DeliveryCapability is in use while all members know opDeliverFenced. It leaves nothing that an older release cannot read.
const DeliveryCapability = "delivery" // metadata.DeliveryCapability

// The body of a command with wire.CallDeliver is an operator's (operator.go), or one of
//
//	'D' source | messages                          each: number u64 | owner | uvarint len, command
//	'E' source | picked u64 | u8 fence | messages  each: number u64 | owner | uvarint len, from | uvarint len, command
//
// The reply to both is a Receipt.
const (
	opDeliver       = 'D'
	opDeliverFenced = 'E'
)

// Source is the partition that a delivery comes from.
//
//	service u32 | partition u16
type Source [6]byte

// NewSource returns partition p of a service as a Source.
func NewSource(service uint32, p ring.Partition) Source {
	return Source(pairKey(tagInbox, service, p)[len(Prefix)+1:])
}

// SourceOf reads the body of a command with wire.CallDeliver; false unless that is a delivery.
func SourceOf(body []byte) (Source, bool) {
	if len(body) <= 1+len(Source{}) || body[0] != opDeliver && body[0] != opDeliverFenced {
		return Source{}, false
	}
	return Source(body[1:]), true
}

func (s Source) key(tag byte) []byte { return append(append([]byte(Prefix), tag), s[:]...) }

// Receipt is a target's reply to a delivery.
//
//	last u64 | fence u64 | rest: cause     only the first field in reply to opDeliver
type Receipt struct {
	Last uint64 // the number of the last message from that partition that has run
	// Fence says that tries which were picked before it run nothing any more. A try sets it if an earlier one has had no
	// answer. That ends the doubt at once, however long the messages take to run.
	Fence uint64
	Cause string // why the next message has not run; empty if it only has not had its turn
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
	reply := appendID(nil, r.Last)
	if r.Bare {
		return reply
	}
	return append(appendID(reply, r.Fence), shorten(r.Cause)...)
}

// Delivery returns the command that delivers b.
func (b *Batch) Delivery(from Source) wire.Call {
	if b.greeting {
		return b.Inquiry(from)
	}
	body := append([]byte{opDeliver}, from[:]...)
	if b.fenced {
		body[0] = opDeliverFenced
		body = append(appendID(body, b.Picked), 0)
		if b.Doubted {
			body[len(body)-1] = 1
		}
	}
	for i := range b.Calls {
		c := &b.Calls[i]
		body = c.Owner.append(appendID(body, c.Number))
		if b.fenced {
			body = wire.AppendBytes(body, c.From)
		}
		body = wire.AppendBytes(body, c.Body)
	}
	return wire.Call{Bucket: b.Calls[0].Bucket, Key: b.Calls[0].Key, Flags: wire.CallDeliver, Body: body}
}

// Inquiry returns a command that gets the same receipt as Delivery, and writes nothing: its only message has the number 0.
func (b *Batch) Inquiry(from Source) wire.Call {
	inquiry := Batch{Calls: []Call{{Owner: b.Calls[0].Owner}}, fenced: b.fenced}
	return inquiry.Delivery(from)
}

// Serve runs a command with wire.CallDeliver.
func (q Calls) Serve(r Runner, body []byte) ([]byte, error) {
	if from, ok := SourceOf(body); ok {
		return q.deliver(r, from, body[0], body[1+len(from):])
	}
	return nil, q.operate(body)
}

// deliver runs the messages that are newer than the inbox says. See batch.go for why none is skipped or repeated.
func (q Calls) deliver(r Runner, from Source, op byte, messages []byte) ([]byte, error) {
	receipt := &Receipt{Last: q.number(from.key(tagInbox)), Fence: q.number(from.key(tagFence)), Bare: op == opDeliver}
	// A try that was sent before the capability came into use has no time, and is earlier than any fence.
	late := receipt.Fence != 0 && q.Tx.Capability(DeliveryCapability) > 0
	if !receipt.Bare {
		if len(messages) < 9 {
			return nil, wire.ErrBody
		}
		picked := binary.BigEndian.Uint64(messages)
		if messages[8] == 1 && picked > receipt.Fence {
			receipt.Fence = picked
			q.Tx.Put(from.key(tagFence), appendID(nil, picked))
		}
		late = picked < receipt.Fence
		messages = messages[9:]
	}
	before := receipt.Last
	if !late {
		if err := q.receiveAll(r, messages, receipt); err != nil {
			return nil, err
		}
	}
	if receipt.Last > before {
		q.Tx.Put(from.key(tagInbox), appendID(nil, receipt.Last))
		q.sending().store(q)
	}
	return receipt.encode(), q.Tx.Err()
}

// number reads the record of an inbox or a fence; 0 if there is none.
func (q Calls) number(key []byte) uint64 {
	value, _ := q.Tx.Get(key)
	if len(value) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(value)
}

// receiveAll takes messages until one must keep its place or the turn is over, and notes that in receipt.
func (q Calls) receiveAll(r Runner, messages []byte, receipt *Receipt) error {
	over := turn(r)
	for len(messages) > 0 {
		c, rest, ok := cutMessage(messages, !receipt.Bare)
		if !ok {
			return wire.ErrBody
		}
		messages = rest
		if c.Number <= receipt.Last {
			continue
		}
		if over() {
			return nil
		}
		refusal, err := q.receive(r, &c)
		if err != nil {
			return err
		}
		if refusal != nil { // as an error, it would not tell the sender what has run
			receipt.Cause = refusal.Error()
			return nil
		}
		receipt.Last = c.Number
	}
	return nil
}

func cutMessage(b []byte, hasFrom bool) (c Call, rest []byte, ok bool) {
	if len(b) < 8 {
		return c, nil, false
	}
	c = Call{Kind: Message, Number: binary.BigEndian.Uint64(b)}
	c.Owner, rest, ok = cutOwner(b[8:])
	if ok && hasFrom {
		c.From, rest, ok = wire.CutBytes(rest)
	}
	if ok {
		c.Body, rest, ok = wire.CutBytes(rest)
	}
	return c, rest, ok
}

// receive runs a message, or stores it to run later. After a refusal it stays with its sender.
func (q Calls) receive(r Runner, c *Call) (refusal, err error) {
	var p *pair
	if len(c.From) == signedSize {
		var waiting bool
		p, waiting = q.pairOf(c)
		if waiting && !q.hasRoom(p) {
			return errPairFull, nil
		}
		if waiting {
			c.Error = waitsBehind
			return nil, q.wait(p, c)
		}
	}
	failed, fatal := r.Run(c)
	switch {
	case fatal != nil, failed == nil:
		return fatal, nil
	case Lacks(failed) && p != nil && q.hasRoom(p):
		c.Tries = 1
		c.Error = shorten(failed.Error())
		return nil, q.wait(p, c)
	case lacking(failed, c.Number, q.Tx.Now()):
		return failed, nil
	}
	return nil, q.retry(c.unpaired(), failed)
}
