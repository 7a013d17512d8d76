package messages

import (
	"encoding/binary"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// Receiver runs the messages of a delivery.
type Receiver interface {
	calls.Runner
	// Postpones reports whether c, and so the rest of its batch, must stay with its sender for a moment.
	Postpones(c *calls.Call) bool
}

// Deliver runs those messages of a delivery that are newer than the inbox says, and returns the receipt. from is
// SourceOf(body). left says that the turn was over before the batch.
func Deliver(store calls.Store, r Receiver, from Source, body []byte) (reply []byte, left bool, err error) {
	messages := body[1+len(from):]
	inbox := from.key(hidden.TagInbox)
	receipt := &Receipt{Last: readNumber(store, inbox), Fence: readNumber(store, from.key(hidden.TagFence)), Bare: body[0] == opDeliver}
	// A try that was sent before the capability came into use has no time, and is earlier than any fence.
	late := receipt.Fence != 0 && store.Tx.Capability(calls.DeliveryCapability) > 0
	if !receipt.Bare {
		if len(messages) < 9 {
			return nil, false, wire.ErrBody
		}
		picked := binary.BigEndian.Uint64(messages)
		if messages[8] == 1 && picked > receipt.Fence {
			receipt.Fence = picked
			store.Tx.Put(from.key(hidden.TagFence), hidden.AppendNumbers(nil, picked))
		}
		late = picked < receipt.Fence
		messages = messages[9:]
	}
	before := receipt.Last
	if !late {
		left, err = receiveAll(store, r, body[0], messages, receipt)
		if err != nil {
			return nil, false, err
		}
	}
	if receipt.Last > before {
		// The inbox and the messages' writes are one log entry: no replica ever has one without the other.
		store.PutRecord(inbox, hidden.AppendNumbers(nil, receipt.Last))
		touchSending(store) // that tells a cut that messages have run here
	}
	return receipt.encode(), left, store.Tx.Err()
}

// readNumber reads the record of an inbox or a fence; 0 if there is none.
func readNumber(store calls.Store, key []byte) uint64 {
	value, _ := store.Tx.Get(key)
	if len(value) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(value)
}

// receiveAll takes messages until one must keep its place or the turn is over, and notes that in receipt.
func receiveAll(store calls.Store, r Receiver, op byte, messages []byte, receipt *Receipt) (turnOver bool, err error) {
	over := calls.Turn(r)
	for len(messages) > 0 {
		c, rest, ok := parseMessage(messages, op)
		if !ok {
			return false, wire.ErrBody
		}
		messages = rest
		// A message has the same number in every batch, and no batch leaves an earlier message out. So exactly those up
		// to the inbox have run.
		if c.Number <= receipt.Last {
			continue
		}
		if over() {
			return true, nil
		}
		if r.Postpones(&c) {
			return false, nil
		}
		refusal, err := receive(store, r, &c)
		if err != nil {
			return false, err
		}
		if refusal != nil { // as an error, it would not tell the sender what has run
			receipt.Cause = refusal.Error()
			return false, nil
		}
		receipt.Last = c.Number
	}
	return false, nil
}

// receive runs a message, or stores it to run later. After a refusal it stays with its sender.
func receive(store calls.Store, r calls.Runner, c *calls.Call) (refusal, err error) {
	var p *pair
	if len(c.From) == calls.SignedSize {
		var waiting bool
		p, waiting = pairOf(store, c)
		if waiting && !hasRoom(store, p) {
			return errPairFull, nil
		}
		if waiting {
			c.Error = waitsBehind
			return nil, wait(store, p, c)
		}
	}
	failed, fatal := r.Run(c)
	switch {
	case fatal != nil, failed == nil:
		return fatal, nil
	case calls.Lacks(failed) && p != nil && hasRoom(store, p):
		c.Tries = 1
		c.Error = calls.Shorten(failed.Error())
		return nil, wait(store, p, c)
	case calls.AwaitsUpgrade(failed, c.Number, store.Tx.Now()), errors.Is(failed, calls.ErrNoRoom):
		return failed, nil
	}
	return nil, store.Retry(unpaired(c), failed)
}
