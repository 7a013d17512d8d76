package messages

import (
	"math"

	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Step is the part of a leader's step that sends messages: DeleteDelivered, then Pick.
type Step struct {
	Delivered []calls.Call         // the messages to delete, each outbox's in their order
	Answers   []Answer             // how tries have ended
	Send      []hidden.Lane        // the outboxes to take a batch from
	Paces     map[hidden.Lane]Pace // of some outboxes in Send
	Holding   bool                 // a batch has only messages that may have run, so that the partition becomes quiescent
	// Runs reports whether this node runs a service, and Removed whether the cluster has removed it.
	Runs, Removed func(service uint32) bool

	// Pick sets these.
	Batches []Batch       // to deliver
	Sending []hidden.Lane // the outboxes with messages that may have run
}

// DeleteDelivered deletes the messages that have run. It moves each head over them in the same command, so the messages
// that remain keep their numbers.
func (s *Step) DeleteDelivered(store calls.Store) error {
	var h head
	for i := range s.Delivered {
		c := &s.Delivered[i]
		if i == 0 || s.Delivered[i-1].Lane != c.Lane {
			h, _ = headOf(store, c.Lane)
		}
		if c.Number <= h.number { // an earlier step has done this, and a restore may have brought it back since
			continue
		}
		_, there, err := store.Take(c.RecordKey())
		if there && err == nil {
			err = s.declineIfRemoved(store, c)
		}
		if err != nil {
			return err
		}
		if i+1 == len(s.Delivered) || s.Delivered[i+1].Lane != c.Lane {
			setHead(store, c.Lane, head{c.ID, c.Number})
		}
	}
	return nil
}

// Pick takes the answers and a batch from each outbox in Send, and brings the record under SendingKey up to date.
func (s *Step) Pick(store calls.Store, cursors calls.Cursors) error {
	open := loadSending(store)
	open.remove(func(e sent) bool {
		h, _ := headOf(store, e.lane)
		return h.number >= e.last || s.isAbandoned(store, e.lane, h)
	})
	for i := range s.Answers {
		if err := takeAnswer(store, open, &s.Answers[i]); err != nil {
			return err
		}
	}
	for _, l := range s.Send {
		if err := s.pickBatch(store, cursors, open, l); err != nil {
			return err
		}
	}
	for _, e := range open.all {
		s.Sending = append(s.Sending, e.lane)
	}
	if open.changed {
		open.save(store)
	}
	return nil
}

// takeAnswer brings an outbox's head and entry up to date after a try. The messages that have run are deleted by then.
func takeAnswer(store calls.Store, open *sending, a *Answer) error {
	h, greeted := headOf(store, a.Lane)
	switch {
	case a.greeting:
		if a.Receipt != nil && !greeted && open.of(a.Lane) == nil { // else another leader has sent since
			setHead(store, a.Lane, head{number: a.Receipt.Last})
		}
	case a.Receipt != nil && a.Receipt.Last > h.number:
		// Either more has run than the batch had, and the next one asks again. Or an older release has sent without a
		// greeting, and the inbox is that of an earlier sender. Then the target has taken all for repeats.
		if a.Receipt.Last > ceiling(store, h, open.of(a.Lane)) {
			setHead(store, a.Lane, head{h.id, a.Receipt.Last})
			open.close(a.Lane)
		}
	case a.Ended:
		open.answered(a)
	}
	if a.Stuck == nil {
		return nil
	}
	return store.ShowError(a.Stuck.RecordKey(), a.Stuck.Tries, a.Stuck.Error)
}

// pickBatch adds a batch of an outbox to s.Batches, if it has one to send.
func (s *Step) pickBatch(store calls.Store, cursors calls.Cursors, open *sending, l hidden.Lane) error {
	h, greeted := headOf(store, l)
	target, _ := l.Target()
	noted := s.Runs(target) && store.Tx.Capability(hidden.Capability) > 1 // an older leader would leave the entry
	b := Batch{fenced: store.Tx.Capability(calls.DeliveryCapability) > 0, ceiling: math.MaxUint64}
	b.traced = store.Tx.Capability(calltrace.Capability) > 0
	b.chained = store.KeepsChains()
	most := batchCalls
	limit := uint64(math.MaxUint64)
	switch e := open.of(l); {
	case e != nil && s.Holding:
		limit = e.last
	case e != nil: // a full batch, so that its receipt covers all that may have run
	case s.Holding:
		return nil
	case noted && !greeted:
		b.greeting = true
		most = 1 // for its address
	case s.Paces[l].Calls > 0:
		most = min(most, s.Paces[l].Calls)
	}
	var err error
	b.Calls, err = oldest(store, cursors, l, h, most, limit)
	if err != nil {
		return err
	}
	if len(b.Calls) == 0 {
		open.close(l)
		return nil
	}
	if noted && !b.greeting {
		// The entry is committed with this step, before the batch is sent. So every later leader knows that it may have run.
		e := open.add(l, b.Calls[len(b.Calls)-1].Number, max(hidden.Time(store.Tx.Now()), s.Paces[l].Fence))
		b.Picked = e.picked
		b.Doubted = e.doubted != 0
		b.ceiling = ceiling(store, h, e)
	}
	s.Batches = append(s.Batches, b)
	return nil
}

// oldest numbers the first messages of an outbox: at most so many, and none above limit. It begins at the head, whatever
// its cursor says. A new leader may not have noticed the oldest message yet, and the target would take that for a repeat
// after a newer one.
func oldest(store calls.Store, cursors calls.Cursors, l hidden.Lane, h head, most int, limit uint64) (batch []calls.Call, err error) {
	cursors[l] = h.id
	size := 0
	number := h.number
	gone := func(c *calls.Call) bool { // a scan still shows what this command has deleted
		if c.ID > h.id {
			return false
		}
		_, there := store.Tx.Get(c.RecordKey())
		return !there
	}
	err = cursors.Advance(store.Scan, l, gone, func(c calls.Call) bool {
		// The number follows from the head and the stored messages alone, so a repeated batch has the same numbers.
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
