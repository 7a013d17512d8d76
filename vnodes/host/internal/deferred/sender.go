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
	// A partition may have fewBatches under way to one service, and up to manyBatches while they have less than
	// bytesUnderWay. Those to targets that have failed or are busy do not count.
	fewBatches    = 8
	manyBatches   = 128
	bytesUnderWay = 512 << 10

	// deleteAfter is how long delivered messages wait for another command, before a step deletes them.
	deleteAfter = 200 * time.Millisecond
)

// load is batches that are under way.
type load struct{ batches, bytes int }

func (l load) plus(m load) load  { return load{l.batches + m.batches, l.bytes + m.bytes} }
func (l load) minus(m load) load { return load{l.batches - m.batches, l.bytes - m.bytes} }

func (l load) full() bool {
	return l.batches >= manyBatches || l.batches >= fewBatches && l.bytes >= bytesUnderWay
}

// sender is the outboxes of a runner. The vnode's worker dispatches their messages at the end of commands, and the
// runner takes a step for that if no command comes.
type sender struct {
	r *runner // the sender reads only its constant fields

	// awaitsRecount stops all dispatches. Until a step has rewound the outboxes, imported messages may lie before their
	// heads, and a new one would pass them.
	awaitsRecount atomic.Bool

	mu       sync.Mutex // guards the rest and the outboxes; taken after Part.mu, and never held over a read
	outboxes map[hidden.Lane]*outbox
	underWay map[uint32]load // by service, so that one that is missing holds up no other
	recordAt time.Time       // when a step is to record the tries that have ended; zero if there are none
	looksAt  time.Time       // the runner calls untilDue again by then
	swept    bool            // a dispatch has cleared up after earlier leaders
	failed   bool            // the last dispatch has had an error, so no caller's command carries the next
}

// outbox returns that of a lane, which it adds if need be. mu is held.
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

// noticeWrite takes the write of a message. own says that a command has made it here.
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

// found notes that a search has found messages from time t on.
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

// overdue returns the outboxes whose first message a leader should have deleted by now. caughtUp may follow for each.
func (s *sender) overdue(now time.Time) calls.Cursors {
	s.mu.Lock()
	defer s.mu.Unlock()
	lanes := make(calls.Cursors)
	for l, o := range s.outboxes {
		// An ID in the future says nothing about a message's age: IDs stay ahead after the clock is set back.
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

// caughtUp takes the time of the first message that the store has in an overdue outbox; 0 if there is none.
func (s *sender) caughtUp(l hidden.Lane, first uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.outboxes[l]; o != nil && !o.changed {
		o.from = first
		s.dropIfEmpty(o)
	}
}

// stepDown forgets how tries have ended. The next leader sends those batches again.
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

// held reports whether new batches wait for a cut, a resize, a demotion or a restore.
func (s *sender) held() bool {
	slots := s.r.part.slots
	return slots.HoldEnds() != nil || slots.MessagesHeld() > 0
}

// untilBatch is the time until a dispatch is to pick from o, unless something else happens before. mu is held.
func (s *sender) untilBatch(o *outbox, held bool) time.Duration {
	switch {
	case o.busy, !o.more, o.prompt() && s.underWay[o.target].full():
		return longestSleep
	case !o.quiescent: // nothing tells of the beginning of a restore's hold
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
	if held { // the runner may not be told of its end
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

// release ends a try, which may not have been sent. mu is held.
func (s *sender) release(d *delivery) {
	o := d.outbox
	o.busy = false
	if o.more || s.underWay[o.target].full() {
		system.Wake(s.r.woken)
	}
	s.underWay[o.target] = s.underWay[o.target].minus(d.load)
}

// endDelivery keeps the end of a try for the next dispatch.
func (s *sender) endDelivery(d *delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := d.outbox
	o.setPace(d)
	o.ended = d
	o.more = o.more || !d.complete()
	s.release(d)
	noted := d.Picked != 0 // else nothing keeps a backup from taking messages that have run
	if d.complete() && noted && !s.held() {
		s.recordWithin(deleteAfter)
	} else {
		s.recordWithin(0)
	}
}

// recordWithin has a step record the tries that have ended, unless a command does so sooner. mu is held.
func (s *sender) recordWithin(wait time.Duration) {
	at := time.Now().Add(wait)
	if s.recordAt.IsZero() || at.Before(s.recordAt) {
		s.recordAt = at
	}
	if at.Before(s.looksAt) {
		system.Wake(s.r.woken)
	}
}
