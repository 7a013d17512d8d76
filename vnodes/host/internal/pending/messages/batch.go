package messages

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

const (
	batchCalls = 256
	batchBytes = 64 << 10
	// bytesPerTimeout is what the narrowest link is taken to carry in a DeliveryTimeout.
	bytesPerTimeout = 128 << 10
)

// Batch is one try to deliver the oldest messages of an outbox.
type Batch struct {
	Calls  []calls.Call
	Bytes  int    // of their keys and commands
	More   bool   // the outbox has further messages
	Picked uint64 // identifies this try
	// Doubted says that an earlier try has had no answer. Only a receipt can end that doubt.
	Doubted bool

	greeting     bool   // it only asks for a receipt
	fenced       bool   // it is sent as opDeliverFenced
	mayHaveIDs   bool   // or as opDeliverWithIDs
	traceVersion int    // of calltrace.Capability
	chained      bool   // and with their chains
	ceiling      uint64 // above every number that the outbox has given
	began        uint64 // the leader's time at the pick; Picked may be ahead of it
}

// op returns the form in which the batch is sent.
func (b *Batch) op() byte {
	renumbered := func(c calls.Call) bool { return c.Number != c.ID || c.FirstDue != 0 }
	switch {
	case b.mayHaveIDs && slices.ContainsFunc(b.Calls, renumbered):
		return opDeliverWithIDs
	case b.fenced:
		return opDeliverFenced
	}
	return opDeliver
}

// Timeout is how long the try may take.
func (b *Batch) Timeout() time.Duration { return DeliveryTimeout + b.extraTime() }

// extraTime lets a large message cross a narrow link.
func (b *Batch) extraTime() time.Duration {
	return time.Duration(b.Bytes/bytesPerTimeout) * DeliveryTimeout
}

// Pace is what a runner has learnt from the target of an outbox. The zero value is a full batch.
type Pace struct {
	Calls int    // the most in a batch; a busy target runs only a few at a time
	Fence uint64 // as in Receipt
}

// Answer is how a try has ended.
type Answer struct {
	Lane    hidden.Lane
	Picked  uint64       // as in Batch
	Ended   bool         // no message has run in this try, or will, but those in Done
	Done    []calls.Call // the messages that have run
	Receipt *Receipt     // nil if the target has given none
	Stuck   *calls.Call  // the outbox's first message, if it is to show another Error

	greeting bool
	began    uint64
}

// Answered returns how the try has ended. receipt may be nil.
func (b *Batch) Answered(ended bool, receipt *Receipt) Answer {
	a := Answer{Lane: b.Calls[0].Lane, Picked: b.Picked, Ended: ended, Receipt: receipt, greeting: b.greeting, began: b.began}
	if receipt == nil || b.Moot(receipt) {
		return a
	}
	a.Done = b.Calls
	if i := slices.IndexFunc(b.Calls, func(c calls.Call) bool { return c.Number > receipt.Last }); i >= 0 {
		a.Done = b.Calls[:i]
	}
	return a
}

// Moot reports whether a receipt says nothing about the messages of b, and only where their numbers must begin.
func (b *Batch) Moot(receipt *Receipt) bool { return b.greeting || receipt.Last > b.ceiling }
