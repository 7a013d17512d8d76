package messages

import (
	"cmp"
	"math"

	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// Services is what a node knows of the services that messages are for.
type Services interface {
	Runs(service uint32) bool    // this node runs it
	Removed(service uint32) bool // the cluster has removed it
}

// Dispatch is the part of a leader's command that records how tries have ended, and then picks the next batches.
type Dispatch struct {
	store    calls.Store
	services Services
	open     sending
}

// Begin begins a dispatch. End must follow.
func Begin(store calls.Store, services Services) Dispatch {
	return Dispatch{store: store, services: services, open: loadSending(store)}
}

// End brings the record under SendingKey up to date.
func (d *Dispatch) End() error {
	if d.open.changed {
		d.open.save(d.store)
	}
	return d.store.Tx.Err()
}

// Noted reports whether messages of an outbox may have run.
func (d *Dispatch) Noted(l hidden.Lane) bool { return d.open.of(l) != nil }

// Sweep removes the entries that an earlier leader has left, although their messages are gone.
func (d *Dispatch) Sweep() {
	d.open.remove(func(e sent) bool {
		l := hidden.Lane(hidden.Outboxes + string(e.target[:]))
		h, _ := headOf(d.store, l)
		return h.number >= e.last || d.isAbandoned(l, h)
	})
}

// Record deletes the messages that have run in a try, and brings their outbox's head and entry up to date.
func (d *Dispatch) Record(a *Answer) error {
	h, greeted := headOf(d.store, a.Lane)
	h, err := d.deleteDelivered(a, h)
	if err != nil {
		return err
	}
	if e := d.open.of(a.Lane); e != nil && h.number >= e.last {
		d.open.close(a.Lane)
	}
	switch {
	case a.greeting:
		if a.Receipt != nil && !greeted && !d.Noted(a.Lane) { // else another leader has sent since
			setHead(d.store, a.Lane, head{number: a.Receipt.Last})
		}
	case a.Receipt != nil && a.Receipt.Last > h.number:
		// Either more has run than the batch had, and the next one asks again. Or an older release has sent without a
		// greeting, and the inbox is that of an earlier sender. Then the target has taken all for repeats.
		if a.Receipt.Last > ceiling(d.store, h, d.open.of(a.Lane)) {
			setHead(d.store, a.Lane, head{h.id, a.Receipt.Last})
			d.open.close(a.Lane)
		}
	case a.Ended:
		d.open.answered(a)
	}
	if a.Stuck == nil {
		return nil
	}
	return d.store.ShowError(a.Stuck.RecordKey(), a.Stuck.Tries, a.Stuck.Error)
}

// deleteDelivered deletes the messages that have run, and returns the new head. That moves over them in the same command,
// so the messages that remain keep their numbers.
func (d *Dispatch) deleteDelivered(a *Answer, before head) (head, error) {
	h := before
	for i := range a.Done {
		c := &a.Done[i]
		if c.Number <= before.number { // an earlier dispatch has done this, and a restore may have brought it back since
			continue
		}
		_, there, err := d.store.Take(c.RecordKey())
		if there && err == nil {
			err = d.declineIfRemoved(c)
		}
		if err != nil {
			return h, err
		}
		h = head{c.ID, c.Number}
	}
	if h != before {
		setHead(d.store, a.Lane, h)
	}
	return h, nil
}

// Pick returns the next batch of an outbox, which has no Calls if there is nothing to send. With holding it takes only
// messages that may have run, so that the partition becomes quiescent.
func (d *Dispatch) Pick(l hidden.Lane, pace Pace, holding bool) (Batch, error) {
	store := d.store
	h, greeted := headOf(store, l)
	target, _ := l.Target()
	noted := d.services.Runs(target) && store.Tx.Capability(hidden.Capability) > 1 // an older leader would leave the entry
	b := Batch{fenced: store.Tx.Capability(calls.DeliveryCapability) > 0, ceiling: math.MaxUint64}
	b.mayHaveIDs = store.Tx.Capability(calls.DeliveryCapability) >= calls.SentIDVersion
	b.traceVersion = store.Tx.Capability(calltrace.Capability)
	b.chained = store.KeepsChains()
	most := batchCalls
	limit := uint64(math.MaxUint64)
	switch e := d.open.of(l); {
	case e != nil && holding:
		limit = e.last
	case e != nil: // a full batch, so that its receipt covers all that may have run
	case holding:
		most = 0
	case noted && !greeted:
		b.greeting = true
		most = 1 // for its address
	case pace.Calls > 0:
		most = min(most, pace.Calls)
	}
	if err := b.fill(store, l, h, most, limit); err != nil {
		return Batch{}, err
	}
	switch {
	case len(b.Calls) == 0:
		d.open.close(l)
	case noted && !b.greeting:
		// The entry is committed before the batch is sent. So every later leader knows that it may have run.
		e := d.open.begin(&b, store.Tx.Now(), pace.Fence)
		b.ceiling = ceiling(store, h, e)
	}
	return b, nil
}

// fill numbers the first messages of an outbox: at most so many, and none above limit. It always begins at the head. A new
// leader may not have noticed the oldest message yet, and the target would take that for a repeat after a newer one.
func (b *Batch) fill(store calls.Store, l hidden.Lane, h head, most int, limit uint64) (err error) {
	failed := store.ScanLane(l, h.id, 0, func(key []byte, r vnodes.Record) bool {
		if r.Deleted() {
			return true
		}
		// The number follows from the head and the stored messages alone, so a repeated batch has the same numbers.
		previous := h.number
		if len(b.Calls) > 0 {
			previous = b.Calls[len(b.Calls)-1].Number
		}
		number := max(previous+1, hidden.CallID(key))
		b.More = number > limit || len(b.Calls) == most || b.Bytes >= batchBytes
		if b.More {
			return false
		}
		var c calls.Call
		c, err = calls.ParseCopy(key, r.Value)
		c.Number = number
		b.Calls = append(b.Calls, c)
		b.Bytes += len(c.Key) + len(c.Body)
		return err == nil
	})
	return cmp.Or(failed, err)
}
