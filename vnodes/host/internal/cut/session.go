package cut

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/quiesce"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// session is one node's side of a round, in which a reader (a backup or the archiver) collects recent writes. The node
// keeps those in a tail for each slot (replica of a partition). The session answers the coordinator's polls, marks the
// tails, which fixes how much of each belongs to the round, and sends the marked parts.
//
// Sending does not mean that the reader has the writes, since the coordinator or the reader may fail before the round is
// stored. So a session drops nothing when it sends. The reader's next round names the last round that was stored, and only
// if that is this session's are the sent writes dropped (reader.settle). Otherwise they are sent again. The exception is a
// flush, which drops them at once to make room: if that round is not stored, the tails are given up.
//
// Only the reader's latest session may go on, so a coordinator that was given up cannot move the marks under its successor.
// reader.mu guards the fields that the next session reads.
type session struct {
	*Part
	rd      *reader
	token   string
	opened  time.Time
	q       int
	views   []slotView
	sent    bool      // the session has sent its marked writes, in answer to stepSend
	held    time.Time // when the coordinator first asked to hold new transactions and deliveries; zero if it has not
	flushed bool      // the session has dropped writes early, which the reader has only if it stores this round

	keepsLull   bool // a service was left out during a slow timer or message, so keep those paused until the next round
	keepsSitOut bool // a service with slow callers was left out, so their vnodes sit out until the next round
}

// slotView is what a session knows of a slot.
type slotView struct {
	tail      *tail  // nil if the slot cannot be read on this node
	wanted    uint64 // the slot is current once it has applied its log up to this index
	quiescent bool   // no transaction or delivery was under way at the last report
	active    bool   // some report since the first hold has found a transaction or delivery at work
	steps     uint64 // the slot's count of steps of transactions and deliveries, at the last report
	floor     uint64 // the log's applied time at the mark; it becomes tail.floor once the round is stored
	reread    bool   // the round scans the slot's stored records
	sent      bool   // the marked part of the tail has been sent
	leftOut   bool   // the coordinator has left this partition out of the round, on all replicas

	awaited  []uint32 // the services that have yet to acknowledge messages of this slot
	awaiting bool     // at the last report, nothing but those messages was under way
	probe    *probe   // the latest probe of the slot's worker; nil before the first
}

// probe is an empty function that is posted to a vnode's worker. If it does not run soon, the worker is stuck in a handler.
type probe struct {
	posted time.Time
	done   atomic.Bool
}

// stuck reports whether a probe has waited for the slot's worker for longer than slowCheck. It posts a new probe if
// none is waiting.
func (w *slotView) stuck() bool {
	if w.probe == nil || w.probe.done.Load() {
		p := &probe{posted: time.Now()}
		w.probe = p
		w.tail.v.Post(func(slot.Turn) { p.done.Store(true) })
	}
	return time.Since(w.probe.posted) > slowCheck
}

// piece is a part of a slot's writes.
type piece struct {
	slot  int
	items []byte
}

var (
	errSuperseded = wire.Errorf(wire.Unavailable, "a later round has taken this one's place")
	errNoRoom     = wire.Errorf(wire.Overload, "more was written since the last round than a node keeps")
)

// open begins a session. It first drops the writes of the reader's previous session, if o says that they were stored.
func (c *Part) open(o *opening) (*session, error) {
	if q := c.slots.Ring().Q(); o.Partitions != q {
		return nil, wire.Errorf(wire.Conflict, "the round is for %d partitions, and this node has %d", o.Partitions, q)
	}
	if err := c.Clock.Pass(o.Settled); err != nil {
		return nil, err
	}
	rd := c.readerFor(o)
	s := &session{Part: c, rd: rd, token: o.Token, opened: time.Now(), q: o.Partitions, views: make([]slotView, len(rd.slots))}
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if rd.ended {
		return nil, errSuperseded
	}
	rd.settle(o)
	rd.last = s
	rd.seq = o.Seq
	return s, nil
}

// stored is called when the reader is known to have stored this session's round. It drops the writes that the session has
// sent.
//
// It also decides which new tails become trusted, which means that the reader has all writes from before the tail
// began. A tail does if the round has scanned the slot's records. It also does if the round began at least SettleTime
// after the tail: every write from before the tail had by then reached the other replicas, whose tails were in the
// round. reader.mu is held.
func (s *session) stored(leftOut []lack.LeftOut) {
	for i := range s.views {
		w := &s.views[i]
		if s.sent {
			t := s.rd.slots[i]
			t.hints.forgetMarked(s.rd)
			t.gap.stored(s)
		}
		if w.tail == nil {
			continue
		}
		if w.sent {
			w.tail.forgetMarked(s.rd)
			w.tail.floor = w.floor
		}
		_, lacking := lack.Find(leftOut, s.rd.names[i/s.q]) // w.leftOut is not enough: a member that was late was never told
		toldByOthers := !lacking && !w.leftOut && s.opened.Sub(w.tail.begun) >= s.Config.SettleTime
		w.tail.trusted = w.tail.trusted || w.reread || toldByOthers
	}
}

func (s *session) close() {
	s.hold.want(s, false)
	s.slots.PostponeSlowMessages(s.token, 0)
}

// report answers a poll, a reread or a mark.
func (s *session) report(ctx context.Context, a *ask) (*report, error) {
	if s.slots.Ring().Epoch < a.Epoch {
		if err := s.slots.Fetch(ctx, a.Epoch); err != nil {
			return nil, err
		}
	}
	if a.Step == stepPoll {
		s.hold.want(s, a.Hold)
	}
	s.pauseSlowWork(a)
	s.hints.CheckPause()
	vnodes := s.readable()
	s.rd.mu.Lock()
	defer s.rd.mu.Unlock()
	if s.rd.last != s {
		return nil, errSuperseded
	}
	s.rd.idle.Reset(readerIdle)
	for _, i := range a.Slots {
		if i >= 0 && i < len(s.views) {
			s.views[i].reread = s.views[i].tail != nil
			s.rd.slots[i].gap.rereadBy = s
		}
	}
	r := &report{Slots: make([]status, len(s.views)), Awaits: make(map[int][]uint32), Handlers: make(map[uint32]time.Duration)}
	for i, v := range vnodes {
		lost := s.lookAtHints(i, a)
		if lost {
			r.LostHints = append(r.LostHints, i)
		}
		if a.Begin {
			s.views[i].wanted = unknown
		}
		if v != nil {
			r.Slots[i] = s.look(i, v, a)
			r.noteHandler(v)
		}
		if awaited := s.views[i].awaited; len(awaited) > 0 {
			r.Awaits[i] = awaited
		}
		if t := s.views[i].tail; a.Step == stepMark && !s.rd.archive && r.Slots[i]&trusted != 0 && t.floor > 0 {
			if r.Floors == nil {
				r.Floors = make([]uint64, len(s.views))
			}
			r.Floors[i] = t.floor
		}
	}
	r.Epoch = s.slots.Ring().Epoch // read last, so that no slot's status comes from a newer ring than this
	return r, nil
}

// pauseSlowWork keeps slow handlers out of the way of a round that has begun to hold.
func (s *session) pauseSlowWork(a *ask) {
	if s.held.IsZero() {
		if !a.Hold {
			return
		}
		s.held = time.Now()
		s.slots.PostponeSlowMessages(s.token, shortHoldsTime)
	}
	lasts := s.Wait(lullTime, roundtrip.Hold+roundtrip.Stream)
	s.slots.AskForLull(s.rd, lasts)
	if time.Since(s.held) > s.hold.limit() {
		s.slots.AskToSitOut(s.rd, lasts)
	}
}

// noteHandler adds to the report whether v is running a slow handler, and since when.
func (r *report) noteHandler(v *slot.Vnode) {
	r.Slow = r.Slow || v.InSlowTurn()
	if age := v.HandlerTime(); age >= slot.SlowHandler {
		r.Handlers[v.ID.Service] = max(r.Handlers[v.ID.Service], age)
	}
}

// lookAtHints handles the hints of slot i: the writes that this node holds for replicas that were down. It marks them
// if a asks for a mark. It reports whether the round may miss hints that have counted towards an acknowledged write's
// quorum. reader.mu is held.
func (s *session) lookAtHints(i int, a *ask) (lost bool) {
	t := s.rd.slots[i]
	if a.Step == stepMark {
		t.hints.mark()
	}
	if !t.hints.whole() {
		t.hints.reset(s.rd, false)
		t.gap = hintGap{open: true} // also forget any scan in progress, which began before this loss
		return true                 // even if the hints have just been delivered: their owner may have marked its tail before that
	}
	svc := s.rd.services[i/s.q]
	return t.gap.affects(s) && svc != nil && s.hints.Counted(s.Node, svc, ring.Partition(i%s.q))
}

// unknown is the value of slotView.wanted until look has read the end of the slot's log.
const unknown = ^uint64(0)

// readable returns this node's replica (vnode) of each service and partition, indexed like s.views. An entry is nil if
// that replica is not on this node, or cannot be read now. It may open the replicas' files.
func (s *session) readable() []*slot.Vnode {
	vnodes := make([]*slot.Vnode, len(s.views))
	r := s.slots.Ring()
	for i := range vnodes {
		svc := s.rd.services[i/s.q]
		p := ring.Partition(i % s.q)
		if svc == nil || !svc.PlacedOn(r, p, s.Node) {
			s.rd.endTail(i)
		} else if v, err := s.slots.Open(svc, p, 0); err == nil && v.Readable() && v.Gate().Gen >= uint64(r.Gen(p)) {
			quiesce.Of(v).Status() // the first call reads the store, so make it before reader.mu is taken
			vnodes[i] = v
		}
	}
	return vnodes
}

// look returns the status of slot i, and marks its tail if a asks for a mark. It begins a new tail if the slot has no
// intact one. reader.mu is held.
func (s *session) look(i int, v *slot.Vnode, a *ask) (st status) {
	w := &s.views[i]
	t := s.rd.slots[i].own.Load()
	if t == nil || t.v != v || !t.intact() {
		s.rd.endTail(i)
		t = &tail{v: v, breaks: breaksOf(v), begun: time.Now(), floor: s.logs.Progress(v).Time}
		s.rd.slots[i].own.Store(t)
	}
	if w.tail != t {
		*w = slotView{tail: t, wanted: unknown}
	}
	log := s.logs.Progress(v) // read before the mark, so that all it counts as applied is in the marked tail
	if w.wanted == unknown {
		w.wanted = log.Last
	}
	if a.Step == stepMark {
		w.floor = log.Time
		whole := t.mark()
		if !whole {
			return 0
		}
	}
	awaited, only := quiesce.Of(v).Awaited()
	// Read after the mark. If steps is unchanged since the last report, the marked tail has no write of a transaction
	// or delivery since then.
	quiescent, steps := quiesce.Of(v).Status()
	st = readable
	if t.trusted || w.reread {
		st |= trusted
	}
	if !log.Partial && log.Unapplied > w.wanted {
		st |= current
	}
	if quiescent && w.quiescent && steps == w.steps {
		st |= steady
	}
	if len(awaited) > 0 && only && w.awaiting && steps == w.steps {
		st |= awaiting
	}
	if a.Hold && !quiescent && w.stuck() {
		st |= stuck
	}
	// Keep hurrying a slot that has been active, even once it is steady. If it leads, its followers become steady only
	// when it has sent them its commit index.
	w.active = w.active || !s.held.IsZero() && st&steady == 0
	if a.Step == stepPoll && (st&current == 0 || a.Hold && w.active) {
		s.logs.Hurry(v, a.Hold)
	}
	w.quiescent = quiescent
	w.steps = steps
	w.awaited = awaited
	w.awaiting = only
	return st
}

// send ends the hold, and returns the marked writes once they are durable. It answers stepSend and stepFlush.
func (s *session) send(ctx context.Context, a *ask) ([]piece, error) {
	s.close()
	pieces, written, err := s.take(a)
	if err != nil {
		return nil, err
	}
	if s.keepsSitOut && s.rd.archive { // a backup has no next round for that service
		s.slots.AskToSitOut(s.rd, retryEvery+lullTime)
	} else {
		s.slots.AskToSitOut(s.rd, 0)
	}
	// Wait until the writes are durable. A backup must not contain a write that then fails, or that a crash takes back.
	if err := awaitDurable(ctx, written); err != nil {
		return nil, err
	}
	switch {
	case s.keepsLull:
		s.slots.AskForLull(s.rd, retryEvery+lullTime)
	case a.Step == stepSend && s.rd.archive: // a backup keeps slow calls paused, since its second round follows
		s.slots.EndLull(s.rd)
	}
	return pieces, nil
}

// leaveOut notes the slots that the round has left out. Their tails are kept for a later round, unless over half of the
// memory for tails is in use. reader.mu is held.
func (s *session) leaveOut(slots []int) {
	for _, i := range slots {
		if i < 0 || i >= len(s.views) {
			continue
		}
		w := &s.views[i]
		w.leftOut = true
		if w.tail != nil && w.tail.v.InSlowTurn() {
			s.keepsLull = true
		}
		if w.tail != nil && w.tail.v.HasSlowCalls() {
			s.keepsSitOut = true
		}
		if s.rd.room.Load() < s.wholeRoom/2 {
			s.rd.endTail(i)
		}
	}
}

// take returns the marked writes that a asks for, and the tails that have contributed any.
func (s *session) take(a *ask) (pieces []piece, written []*tail, err error) {
	s.rd.mu.Lock()
	defer s.rd.mu.Unlock()
	if s.rd.last != s {
		return nil, nil, errSuperseded
	}
	s.leaveOut(a.Without)
	wanted := a.Slots
	for i := range s.views {
		all, whole := s.rd.slots[i].hints.taken()
		if !whole {
			return nil, nil, errNoRoom
		}
		w := &s.views[i]
		w.sent = len(wanted) > 0 && wanted[0] == i && w.tail != nil
		if w.sent {
			own, whole := w.tail.taken()
			if !whole {
				return nil, nil, errNoRoom
			}
			wanted = wanted[1:]
			all = append(all, own...)
			if len(own) > 0 {
				written = append(written, w.tail)
			}
		}
		for _, items := range all {
			pieces = append(pieces, piece{i, items})
		}
		if a.Step == stepFlush {
			s.rd.slots[i].hints.forgetMarked(s.rd)
			if w.sent {
				w.tail.forgetMarked(s.rd)
			}
			w.sent = false
			s.flushed = true
		}
	}
	if len(wanted) > 0 {
		return nil, nil, wire.Errorf(wire.BadRequest, "slot %d was not marked", wanted[0])
	}
	s.sent = a.Step == stepSend
	return pieces, written, nil
}
