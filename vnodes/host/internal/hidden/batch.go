package hidden

import (
	"encoding/binary"
	"math"
	"slices"
)

// This file is the sender's side of a delivery, and deliver.go the target's.
//
// A message runs exactly once, and in order, because of three rules. None of them reads a clock.
//
//  1. The messages of an outbox get rising numbers, counted from its head. A message that may have been sent keeps its
//     number: the head only moves over messages that have run, and while an outbox is listed under SendingKey, nothing is
//     put before a message of a batch or taken from before it. So every leader gives it the same one.
//  2. Every batch begins with the oldest message. The target runs only numbers above its inbox, and raises that in the
//     same command. So a batch may be lost, repeated or late.
//  3. An outbox's numbers begin above its target's inbox. That can outlive the sender, as when a service is removed and
//     added again. So an outbox without a head first asks for the inbox, in a greeting.
//
// A resize or a restore into another cluster drops heads and inboxes alike, at a moment when no message that has run is
// still in its outbox. Numbers follow the IDs, which follow the time, only because older releases send no greeting.

const (
	batchCalls = 256
	batchBytes = 64 << 10
)

// head is the last message that an outbox has delivered and deleted. No message there has a lower ID.
//
//	id u64 | number u64, if it differs
type head struct{ id, number uint64 }

// head returns the head of an outbox; false if it has never heard from its target.
func (q Calls) head(l Lane) (head, bool) {
	value, _ := q.Tx.Get(l.headKey())
	if len(value) < 8 {
		return head{}, false
	}
	return head{binary.BigEndian.Uint64(value), binary.BigEndian.Uint64(value[len(value)-8:])}, true
}

func (q Calls) setHead(l Lane, h head) {
	value := appendID(nil, h.id)
	if h.number != h.id {
		value = appendID(value, h.number)
	}
	q.Tx.Put(l.headKey(), value)
}

// rewind makes an outbox begin at a message that has come from elsewhere, if that is older than its head. The message
// then gets a number above the head's.
func (q Calls) rewind(l Lane, id uint64) {
	if h, ok := q.head(l); ok && id < h.id {
		q.setHead(l, head{id, h.number})
	}
}

// rewindAll rewinds each outbox to its first message. Those of an import have their IDs from another cluster's clock.
func (q Calls) rewindAll() error {
	lanes, err := Lanes(q.scan)
	for l, first := range lanes {
		if _, out := l.Target(); out {
			q.rewind(l, first)
		}
	}
	return err
}

// Batch is one try to deliver the oldest messages of an outbox.
type Batch struct {
	Calls  []Call
	Picked uint64 // identifies this try
	// Doubted says that an earlier try has had no answer. Only a receipt can end that doubt.
	Doubted bool

	greeting bool   // it only asks for a receipt
	fenced   bool   // it is sent as opDeliverFenced
	ceiling  uint64 // see Calls.ceiling
}

// Pace is what a runner has learnt from the target of an outbox. The zero value is a full batch.
type Pace struct {
	Calls int    // the most in a batch; a busy target runs only a few at a time
	Fence uint64 // as in Receipt
}

// Answer is how a try has ended.
type Answer struct {
	Lane    Lane
	Picked  uint64   // as in Batch
	Ended   bool     // no message has run in this try, or will, but those in Step.Delivered
	Receipt *Receipt // nil if the target has given none
	Stuck   *Call    // the outbox's first message, if it is to show another Error

	greeting bool
}

// Answered returns the messages of b that have run, and what a step is to know besides. receipt may be nil.
func (b *Batch) Answered(ended bool, receipt *Receipt) (done []Call, a Answer) {
	a = Answer{Lane: b.Calls[0].Lane, Picked: b.Picked, Ended: ended, Receipt: receipt, greeting: b.greeting}
	if receipt == nil || b.Moot(receipt) {
		return nil, a
	}
	if i := slices.IndexFunc(b.Calls, func(c Call) bool { return c.Number > receipt.Last }); i >= 0 {
		return b.Calls[:i], a
	}
	return b.Calls, a
}

// Moot reports whether a receipt says nothing about the messages of b, and only where their numbers must begin.
func (b *Batch) Moot(receipt *Receipt) bool { return b.greeting || receipt.Last > b.ceiling }

// deleteDelivered deletes messages that have run, each outbox's in their order.
func (q Calls) deleteDelivered(calls []Call) error {
	var h head
	for i := range calls {
		c := &calls[i]
		if i == 0 || calls[i-1].Lane != c.Lane {
			h, _ = q.head(c.Lane)
		}
		if c.Number <= h.number { // an earlier step has done this, and a restore may have brought it back since
			continue
		}
		if _, _, err := q.take(c.RecordKey()); err != nil {
			return err
		}
		if i+1 == len(calls) || calls[i+1].Lane != c.Lane {
			q.setHead(c.Lane, head{c.ID, c.Number})
		}
	}
	return nil
}

// pickBatches takes the answers and a batch from each outbox in Send, and brings the record under SendingKey up to date.
func (s *Step) pickBatches(q Calls) error {
	open := q.sending()
	open.remove(func(e sent) bool {
		target, _ := e.lane.Target()
		h, _ := q.head(e.lane)
		return h.number >= e.last || !s.Runs(target) && s.Removed(target)
	})
	for i := range s.Answers {
		if err := q.takeAnswer(open, &s.Answers[i]); err != nil {
			return err
		}
	}
	for _, l := range s.Send {
		if err := s.pickBatch(q, open, l); err != nil {
			return err
		}
	}
	for _, e := range open.all {
		s.Sending = append(s.Sending, e.lane)
	}
	if open.changed {
		open.store(q)
	}
	return nil
}

// takeAnswer follows deleteDelivered.
func (q Calls) takeAnswer(open *sending, a *Answer) error {
	h, greeted := q.head(a.Lane)
	switch {
	case a.greeting:
		if a.Receipt != nil && !greeted && open.of(a.Lane) == nil { // else another leader has sent since
			q.setHead(a.Lane, head{number: a.Receipt.Last})
		}
	case a.Receipt != nil && a.Receipt.Last > h.number:
		// Either more has run than the batch had, and the next one asks again. Or an older release has sent without a
		// greeting, and the inbox is that of an earlier sender. Then the target has taken all for repeats.
		if a.Receipt.Last > q.ceiling(h, open.of(a.Lane)) {
			q.setHead(a.Lane, head{h.id, a.Receipt.Last})
			open.close(a.Lane)
		}
	case a.Ended:
		open.answered(a)
	}
	if a.Stuck == nil {
		return nil
	}
	return q.showError(a.Stuck.RecordKey(), a.Stuck.Tries, a.Stuck.Error)
}

// ceiling is above every number that an outbox has ever given to a message. e is its entry, if it has one.
func (q Calls) ceiling(h head, e *sent) uint64 {
	highest := max(h.number, uint64(q.state().lastID))
	if e != nil {
		highest = max(highest, e.last)
	}
	return highest + batchCalls
}

// showError notes in a call that keeps its place why it has not run.
func (q Calls) showError(key []byte, tries int, text string) error {
	c, there, err := q.take(key)
	if !there {
		return err
	}
	c.Tries = min(tries, math.MaxUint8)
	c.Error = shorten(text)
	return q.put(&c)
}

// pickBatch adds a batch of an outbox to s.Batches, if it has one to send.
func (s *Step) pickBatch(q Calls, open *sending, l Lane) error {
	h, greeted := q.head(l)
	target, _ := l.Target()
	noted := s.Runs(target) && q.Tx.Capability(Capability) > 1 // an older leader would leave the entry
	b := Batch{fenced: q.Tx.Capability(DeliveryCapability) > 0, ceiling: math.MaxUint64}
	most, limit := batchCalls, uint64(math.MaxUint64)
	switch e := open.of(l); {
	case e != nil && s.Holding:
		limit = e.last
	case e != nil:
	case s.Holding:
		return nil
	case noted && !greeted:
		b.greeting = true
		most = 1 // for its address
	case s.Paces[l].Calls > 0:
		most = min(most, s.Paces[l].Calls)
	}
	var err error
	b.Calls, err = s.oldest(q, l, h, most, limit)
	if err != nil {
		return err
	}
	if len(b.Calls) == 0 {
		open.close(l)
		return nil
	}
	if noted && !b.greeting {
		e := open.add(l, b.Calls[len(b.Calls)-1].Number, max(Time(q.Tx.Now()), s.Paces[l].Fence))
		b.Picked = e.picked
		b.Doubted = e.doubted != 0
		b.ceiling = q.ceiling(h, e)
	}
	s.Batches = append(s.Batches, b)
	return nil
}

// oldest numbers the first messages of an outbox: at most so many, and none above limit. It begins at the head, whatever
// Lanes says. A new leader may not have noticed the oldest message yet, and the target would take that for a repeat
// after a newer one.
func (s *Step) oldest(q Calls, l Lane, h head, most int, limit uint64) (batch []Call, err error) {
	s.Lanes[l] = h.id
	size, number := 0, h.number
	gone := func(c *Call) bool { // a scan still shows what this command has deleted
		if c.ID > h.id {
			return false
		}
		_, there := q.Tx.Get(c.RecordKey())
		return !there
	}
	err = s.advance(q.scan, l, gone, func(c Call) bool {
		number = max(number+1, c.ID)
		if number > limit {
			return false
		}
		c.Number = number
		batch = append(batch, c)
		size += len(c.Key) + len(c.Body)
		return len(batch) < most && size < batchBytes
	})
	return batch, err
}
