package deferred

import (
	"cmp"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// maxDeletionBytes bounds the deletions of delivered messages in one dispatch, so that it fits into a log entry.
// Further finished deliveries wait for the next dispatch.
const maxDeletionBytes = 1 << 20

// dispatch is the work on outgoing messages that is appended to one command: it records finished deliveries, and picks
// the next batches. It runs on the vnode's worker. It also intercepts the command's reply, on any goroutine, to learn
// whether the command was committed.
type dispatch struct {
	s      *sender
	caller wire.Replier
	held   bool
	sweeps bool

	ended  []*delivery // the finished deliveries that it records
	ready  []*outbox   // the outboxes that may have a batch to send
	picked []*delivery // the deliveries that begin once the command is committed; some may be empty

	// Backing arrays for the slices above, which usually have one element. They save allocations.
	oneEnded, onePicked [1]*delivery
	oneReady            [1]*outbox
}

// dispatch adds a dispatch to c, if there is work for one. sent says that c has written messages. Only the vnode's
// worker may call it.
func (s *sender) dispatch(c slot.Command, sent bool) error {
	d := s.plan(c, sent)
	if d == nil {
		return nil
	}
	d.caller = c.Intercept(d)
	m := messages.Begin(c.Calls(), s.r)
	err := cmp.Or(d.run(&m), m.End())

	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed = err != nil
	for _, try := range d.picked {
		try.outbox.quiescent = !m.Noted(try.outbox.lane)
	}
	for _, try := range d.ended {
		o := try.outbox
		o.quiescent = !m.Noted(o.lane)
		if !o.quiescent && !o.busy { // the outbox is still stored as having a batch in flight, which only a pick clears
			o.more = true
		}
	}
	return err
}

// plan returns the dispatch to append to c; nil if there is none. If there is work that c cannot carry, it wakes the
// runner, which does it in a command of its own.
func (s *sender) plan(c slot.Command, sent bool) *dispatch {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case len(s.outboxes) == 0, s.awaitsRecount.Load():
		return nil
	case c.Own():
	case !sent && s.recordAt.IsZero():
		return nil
	case s.failed || !c.TakesMore():
		system.Wake(s.r.woken)
		return nil
	}
	d := &dispatch{s: s, held: s.held(), sweeps: !s.swept}
	d.ended = d.oneEnded[:0]
	d.ready = d.oneReady[:0]
	d.picked = d.onePicked[:0]
	s.recordAt = time.Time{}
	room := maxDeletionBytes
	for _, o := range s.outboxes {
		if o.ended != nil && room <= 0 {
			s.recordWithin(0)
			continue
		}
		if o.ended != nil {
			room -= o.ended.deletionBytes()
			d.ended = append(d.ended, o.ended)
			o.ended = nil
			o.recording++
		}
		if s.untilBatch(o, d.held) <= 0 {
			d.ready = append(d.ready, o)
		}
	}
	if len(d.ended) == 0 && len(d.ready) == 0 {
		return nil
	}
	s.swept = true
	return d
}

func (d *dispatch) run(m *messages.Dispatch) error {
	if d.sweeps {
		m.Sweep()
	}
	for _, try := range d.ended {
		if err := m.Record(&try.Answer); err != nil {
			return err
		}
	}
	for _, o := range d.ready {
		if err := d.pick(m, o); err != nil {
			return err
		}
	}
	return nil
}

// pick reads the next batch from the outbox o, unless o may no longer send, as when too many batches are in flight.
func (d *dispatch) pick(m *messages.Dispatch, o *outbox) (err error) {
	s := d.s
	reserved := s.reserve(o, d.held)
	if !reserved {
		return nil
	}
	try := &delivery{outbox: o}
	d.picked = append(d.picked, try)
	// o.Pace needs no lock: it changes only when a delivery ends, and o has none in flight.
	try.batch, err = m.Pick(o.lane, o.Pace, d.held || s.r.targetPaused(o))

	s.mu.Lock()
	defer s.mu.Unlock()
	o.more = o.more || try.batch.More
	if o.prompt() && len(try.batch.Calls) > 0 {
		try.load = load{batches: 1, bytes: try.batch.Bytes}
		s.underWay[o.target] = s.underWay[o.target].plus(try.load)
	}
	return err
}

// reserve makes o busy, if it may send a batch.
func (s *sender) reserve(o *outbox, held bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.outboxes[o.lane] != o || s.untilBatch(o, held) > 0 {
		return false
	}
	o.notice(o.first()) // drop the list of single messages, which only a follower keeps up to date
	o.busy = true
	o.more = false
	return true
}

// Reply implements wire.Replier.
func (d *dispatch) Reply(code wire.Code, epoch uint64, body []byte) {
	d.end(code == wire.OK)
	d.caller.Reply(code, epoch, body)
}

// end sends the batches, if the command is known to be committed. None is sent before that: a message of a command that
// is not committed must not run, and a later leader must find the record which says that the batch may be in flight.
func (d *dispatch) end(committed bool) {
	s := d.s
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, try := range d.picked {
		o := try.outbox
		if committed && len(try.batch.Calls) > 0 {
			o.from = try.batch.Calls[0].Time
			s.r.Tasks.Go(func() { s.r.deliver(try) }) // if that fails, the host is closing
			continue
		}
		s.release(try)
		s.settle(o, committed)
	}
	for _, try := range d.ended {
		try.outbox.recording--
		s.settle(try.outbox, committed)
	}
}

// settle updates o after the reply to a command whose dispatch has used it. It wakes the runner if o has more to send,
// and forgets o if it is empty. mu is held.
func (s *sender) settle(o *outbox, committed bool) {
	if !committed {
		o.doubt()
	}
	if o.more && !o.busy {
		system.Wake(s.r.woken)
	}
	s.dropIfEmpty(o)
}
