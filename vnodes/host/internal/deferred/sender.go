package deferred

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	// These limit a partition's batches in flight to one service. It may always have fewBatches, and up to manyBatches
	// while their total size is below bytesUnderWay. Batches to targets that are failing or busy do not count.
	fewBatches    = 8
	manyBatches   = 128
	bytesUnderWay = 512 << 10

	// deleteAfter is how long the deletion of delivered messages waits to ride on a caller's command, before the runner
	// spends a command of its own on it.
	deleteAfter = 200 * time.Millisecond
)

// load is the number and the total size of batches in flight.
type load struct{ batches, bytes int }

func (l load) plus(m load) load  { return load{l.batches + m.batches, l.bytes + m.bytes} }
func (l load) minus(m load) load { return load{l.batches - m.batches, l.bytes - m.bytes} }

func (l load) full() bool {
	return l.batches >= manyBatches || l.batches >= fewBatches && l.bytes >= bytesUnderWay
}

// sender delivers a partition's stored messages, with one outbox for each target partition (a transactional outbox).
//
// A loop that picks a batch, sends it and deletes it would add two commits to each batch. So that bookkeeping, called a
// dispatch, rides on commands that run anyway: the command that writes a message also picks it, and a later one deletes
// it. The runner takes a step (a command of its own) only if no other command comes. The invariants are:
//   - A batch is sent only after the command that picked it is committed. Otherwise a message could run although the
//     command that sent it never took effect.
//   - An outbox has one batch in flight at most, which keeps its messages in order.
//   - A message stays stored until its delivery is confirmed, and targets drop duplicates. So a new leader needs none
//     of this state, and just sends again.
type sender struct {
	r *runner // the sender reads only its constant fields

	// awaitsRecount stops all dispatches after an import, until a step has reset each outbox's stored read position.
	// Imported messages may lie before that position, and a new message would overtake them.
	awaitsRecount atomic.Bool

	mu       sync.Mutex // guards the rest and the outboxes; taken after Part.mu, and never held during a read of the store
	outboxes map[hidden.Lane]*outbox
	underWay map[uint32]load // by target service, so that an unavailable service delays no other
	recordAt time.Time       // when a step must record the finished deliveries; zero if there are none
	looksAt  time.Time       // the runner wakes by this time anyway, so later work need not wake it
	swept    bool            // since this replica began to lead, a dispatch has cleaned up what earlier leaders have left
	failed   bool            // the last dispatch has failed, so the next runs in a step, where it cannot fail a caller's command
}

// outbox returns the outbox whose records have the key prefix lane, and creates it if need be. mu is held.
func (s *sender) outbox(lane []byte) *outbox {
	if s.outboxes == nil {
		s.outboxes = make(map[hidden.Lane]*outbox)
		s.underWay = make(map[uint32]load)
	}
	o := s.outboxes[hidden.Lane(lane)]
	if o == nil {
		o = &outbox{lane: hidden.Lane(lane)}
		o.target, _ = o.lane.Target()
		s.outboxes[o.lane] = o
	}
	return o
}

// dropIfEmpty forgets an outbox that has no messages. mu is held.
func (s *sender) dropIfEmpty(o *outbox) {
	empty := !o.more || o.first() == 0
	if empty && !o.inUse() {
		delete(s.outboxes, o.lane)
	}
}

func (s *sender) idle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.outboxes) == 0
}

// noticeWrite updates an outbox for a message that was stored or deleted. own says that a command on this replica has
// made the write, rather than another leader.
func (s *sender) noticeWrite(w *storage.Write, own bool) {
	lane := w.Key[:hidden.LaneSize(w.Key)]
	m := listedMessage{time: hidden.CallTime(w.Key), keyHash: xxhash.Sum64(w.Key)}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch o := s.outboxes[hidden.Lane(lane)]; {
	case !w.Record.Deleted() && own:
		s.outbox(lane).notice(m.time)
	case !w.Record.Deleted():
		s.outbox(lane).list(m)
	case o != nil && !own:
		o.strike(m)
		s.dropIfEmpty(o)
	}
}

// found notes that a search of the store has found messages in the outbox l, the earliest with the time t.
func (s *sender) found(l hidden.Lane, t uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.outbox([]byte(l))
	o.notice(t)
	o.doubt()
}

// undelivered returns the outboxes with messages that are not known to have run.
func (s *sender) undelivered() calls.Cursors {
	s.mu.Lock()
	defer s.mu.Unlock()
	lanes := make(calls.Cursors)
	for l, o := range s.outboxes {
		if o.more || o.busy {
			lanes[l] = o.first()
		}
	}
	return lanes
}

// overdue returns the outboxes whose first message a leader should have deleted by now. The caller looks them up in the
// store, and passes what it finds to caughtUp.
func (s *sender) overdue(now time.Time) calls.Cursors {
	s.mu.Lock()
	defer s.mu.Unlock()
	lanes := make(calls.Cursors)
	for l, o := range s.outboxes {
		// A message whose time is in the future does not count as recent. That time is its ID, and IDs stay ahead after
		// the clock is set back.
		first := o.first()
		recent := first > hidden.Time(now.Add(-deliveryTime)) && first <= hidden.Time(now)
		if !recent && !o.inUse() {
			o.notice(first)
			o.changed = false
			lanes[l] = first
		}
	}
	return lanes
}

// caughtUp corrects an overdue outbox after a lookup in the store. first is the time of its earliest stored message; 0
// if there is none.
func (s *sender) caughtUp(l hidden.Lane, first uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.outboxes[l]; o != nil && !o.changed {
		o.from = first
		s.dropIfEmpty(o)
	}
}

// stepDown forgets the unrecorded results of deliveries, when this replica no longer leads. The next leader sends those
// batches again.
func (s *sender) stepDown() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.swept = false
	s.recordAt = time.Time{}
	for _, o := range s.outboxes {
		o.ended = nil
		o.doubt()
	}
}

// held reports whether new batches must wait, because of a consistent backup, a resize, a demotion to standby or a
// restore.
func (s *sender) held() bool {
	slots := s.r.part.slots
	return slots.HoldEnds() != nil || slots.MessagesHeld() > 0 || s.r.v.SitsOut()
}

// untilBatch returns the time until o may send its next batch, or longestSleep if o waits for an event rather than a
// time. mu is held.
func (s *sender) untilBatch(o *outbox, held bool) time.Duration {
	switch {
	case o.busy, !o.more, o.prompt() && s.underWay[o.target].full():
		return longestSleep
	case !o.quiescent: // poll: a restore may begin to wait for this outbox without waking the runner
		return min(o.pauseLeft(held), holdPause)
	case held, s.r.targetPaused(o):
		return longestSleep
	}
	return o.pauseLeft(held)
}

// untilDue is the time until a step is needed. quiescent says that the slot is known to have no batch under way.
func (s *sender) untilDue(quiescent bool) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := longestSleep
	held := s.held()
	if held { // poll: the end of the hold may not wake the runner
		wait = holdPause
	}
	if left := s.r.part.slots.MessagesHeld(); left > 0 {
		wait = min(wait, left)
	}
	for _, o := range s.outboxes {
		if !quiescent || !s.r.targetPaused(o) {
			wait = min(wait, s.untilBatch(o, held))
		}
	}
	if !s.recordAt.IsZero() {
		wait = min(wait, time.Until(s.recordAt))
		if held {
			wait = 0
		}
	}
	s.looksAt = time.Now().Add(wait)
	return wait
}

// release frees the outbox and the in-flight budget of a delivery, whether or not it was sent. mu is held.
func (s *sender) release(d *delivery) {
	o := d.outbox
	o.busy = false
	if o.more || s.underWay[o.target].full() {
		system.Wake(s.r.woken)
	}
	s.underWay[o.target] = s.underWay[o.target].minus(d.load)
}

// endDelivery saves the result of a finished delivery, and schedules the dispatch that will store it.
func (s *sender) endDelivery(d *delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := d.outbox
	o.setPace(d)
	o.ended = d
	o.more = o.more || !d.complete()
	s.release(d)
	// A backup waits for a batch only if that is stored as being in flight. Any other batch is deleted at once, or a
	// backup could copy messages that have already run.
	noted := d.Picked != 0
	if d.complete() && noted && !s.held() {
		s.recordWithin(deleteAfter)
	} else {
		s.recordWithin(0)
	}
}

// recordWithin schedules a step within wait to store the results of finished deliveries, unless another command does so
// sooner. mu is held.
func (s *sender) recordWithin(wait time.Duration) {
	at := time.Now().Add(wait)
	if s.recordAt.IsZero() || at.Before(s.recordAt) {
		s.recordAt = at
	}
	if at.Before(s.looksAt) {
		system.Wake(s.r.woken)
	}
}
