package hidden

import (
	"encoding/binary"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The body of a command with wire.CallDeliver is an operator's (operator.go), or
//
//	'D' service u32 | partition u16 | messages   each: number u64 | owner | uvarint len, command
//
// The reply to 'D' is the number of the last message from that partition that has run, u64.
const opDeliver = 'D'

// head is the last message that an outbox has delivered and deleted.
//
//	id u64 | number u64, if it differs
type head struct{ id, number uint64 }

func (q Calls) head(l Lane) (h head) {
	if value, _ := q.Tx.Get(l.headKey()); len(value) >= 8 {
		h = head{binary.BigEndian.Uint64(value), binary.BigEndian.Uint64(value[len(value)-8:])}
	}
	return h
}

func (q Calls) setHead(l Lane, h head) {
	value := appendID(nil, h.id)
	if h.number != h.id {
		value = appendID(value, h.number)
	}
	q.Tx.Put(l.headKey(), value)
}

// Delivery returns the command that delivers a batch of messages from partition p of a service.
func Delivery(service uint32, p ring.Partition, batch []Call) wire.Call {
	body := pairKey(opDeliver, service, p)[len(Prefix):]
	for i := range batch {
		body = wire.AppendBytes(batch[i].Owner.append(appendID(body, batch[i].Number)), batch[i].Body)
	}
	return wire.Call{Bucket: batch[0].Bucket, Key: batch[0].Key, Flags: wire.CallDeliver, Body: body}
}

// Inquiry returns a batch that stands for another one, and of which no message runs. Its reply is the same.
func Inquiry(batch []Call) []Call { return []Call{{Owner: batch[0].Owner}} }

// Delivered returns the messages of batch that have run, by the reply to its delivery.
func Delivered(batch []Call, reply []byte) []Call {
	if len(reply) != 8 {
		return nil
	}
	if i := slices.IndexFunc(batch, func(c Call) bool { return c.Number > binary.BigEndian.Uint64(reply) }); i >= 0 {
		return batch[:i]
	}
	return batch
}

// Serve runs a command with wire.CallDeliver.
func (q Calls) Serve(r Runner, body []byte) ([]byte, error) {
	if len(body) > 7 && body[0] == opDeliver {
		return q.deliver(r, append([]byte(Prefix+string(tagInbox)), body[1:7]...), body[7:])
	}
	return nil, q.operate(body)
}

// deliver runs the messages that are newer than the inbox says. A sender begins each batch with its oldest message,
// so none is skipped.
func (q Calls) deliver(r Runner, inbox, messages []byte) ([]byte, error) {
	var last uint64
	if value, _ := q.Tx.Get(inbox); len(value) == 8 {
		last = binary.BigEndian.Uint64(value)
	}
	before := last
	for over := turn(r); len(messages) > 0 && !over(); {
		if len(messages) < 8 {
			return nil, wire.ErrBody
		}
		id, c := binary.BigEndian.Uint64(messages), Call{Kind: Message}
		var ok1, ok2 bool
		c.Owner, messages, ok1 = cutOwner(messages[8:])
		if c.Body, messages, ok2 = wire.CutBytes(messages); !ok1 || !ok2 {
			return nil, wire.ErrBody
		}
		if id <= last {
			continue
		}
		failed, err := r.Run(c.Owner, c.Body)
		if err != nil || lacking(failed, id, q.Tx.Now()) {
			break // it keeps its place; an error would not tell the sender what earlier tries have run
		}
		if failed != nil {
			if err := q.retry(&c, failed); err != nil {
				return nil, err
			}
		}
		last = id
	}
	reply := appendID(nil, last)
	if last > before {
		q.Tx.Put(inbox, reply)
		q.sending().store(q)
	}
	return reply, q.Tx.Err()
}
