package messages

import (
	"encoding/binary"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// head is the last message that an outbox has delivered and deleted. No message there has a lower ID.
//
//	id u64 | number u64, if it differs
type head struct{ id, number uint64 }

// headOf returns the head of an outbox; false if it has never heard from its target.
func headOf(store calls.Store, l hidden.Lane) (head, bool) {
	value, _ := store.Tx.Get(l.HeadKey())
	if len(value) < 8 {
		return head{}, false
	}
	return head{binary.BigEndian.Uint64(value), binary.BigEndian.Uint64(value[len(value)-8:])}, true
}

func setHead(store calls.Store, l hidden.Lane, h head) {
	value := hidden.AppendNumbers(nil, h.id)
	if h.number != h.id {
		value = hidden.AppendNumbers(value, h.number)
	}
	store.PutRecord(l.HeadKey(), value)
}

// rewind makes an outbox begin at a message that has come from elsewhere, if that is older than its head. The message
// then gets a number above the head's.
func rewind(store calls.Store, l hidden.Lane, id uint64) {
	if h, ok := headOf(store, l); ok && id < h.id {
		setHead(store, l, head{id, h.number})
	}
}

// RewindAll rewinds each outbox to its first message. Those of an import have their IDs from another cluster's clock.
func RewindAll(store calls.Store) error {
	lanes, err := calls.Lanes(store.Scan)
	for l, first := range lanes {
		if l.IsOutbox() {
			rewind(store, l, first)
		}
	}
	return err
}

// ceiling is above every number that an outbox has ever given to a message. e is its entry, if it has one.
func ceiling(store calls.Store, h head, e *sent) uint64 {
	highest := max(h.number, store.LastID())
	if e != nil {
		highest = max(highest, e.last)
	}
	return highest + batchCalls
}
