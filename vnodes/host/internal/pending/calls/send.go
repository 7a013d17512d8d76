package calls

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// DeliveryCapability is in use while all members know deliveries with fences and signatures. It leaves nothing that an
// older release cannot read.
const DeliveryCapability = "delivery" // metadata.DeliveryCapability

// SentIDVersion is the version of DeliveryCapability from which a delivery or a record may carry Call.FirstDue.
const SentIDVersion = 2

// SignedSize is the length of a Call.From that tells the keys that send apart.
const SignedSize = 8

// Send adds a message to the outbox for its target, which is an owner in a service.
func (store Store) Send(from hidden.Owner, service uint32, to hidden.Owner, cmd []byte) error {
	return store.Add(store.NewMessage(from, service, to, cmd))
}

// NewMessage returns the call that Send adds.
func (store Store) NewMessage(from hidden.Owner, service uint32, to hidden.Owner, cmd []byte) Call {
	outbox := hidden.Outbox(service, store.Ring.Locate(to.Bucket, to.Key))
	return Call{Lane: outbox, Owner: to, From: store.sender(from), Kind: Message, Body: cmd}
}

// Sender is vnodes.Memo.Sender for the command of c.
func (c *Call) Sender() uint64 {
	if len(c.From) != SignedSize {
		return 0
	}
	return binary.BigEndian.Uint64(c.From)
}

// sender returns Call.From for the messages of o: its position, and a signature of its service and key.
func (store Store) sender(o hidden.Owner) []byte {
	if store.Tx.Capability(hidden.Capability) < 2 {
		return nil
	}
	position := hidden.Sender(o, store.Tx.Partition(), store.Ring)
	if store.Tx.Capability(DeliveryCapability) == 0 { // a message without a signature could follow one that waits
		return position
	}
	signature := xxhash.Sum64(o.Key) ^ 3*xxhash.Sum64String(o.Bucket) ^ uint64(store.Service)<<16
	return hidden.AppendNumbers(slices.Clip(position), signature)[:SignedSize]
}
