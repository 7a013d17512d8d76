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

// session is one node's side of a round: it answers the coordinator's polls, marks the tails and sends them.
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
	sent    bool // it has answered a send
	held    bool // it has been asked to hold
	flushed bool // it has dropped writes that are stored only if this round is

	keepsLull bool // a service was left out during a slow call, and must not begin another before the next round
}

// slotView is what a session knows of a slot.
type slotView struct {
	tail      *tail  // nil if it cannot be read
	wanted    uint64 // the slot is current once it has applied its log up to this index
	quiescent bool   // at the last report
	active    bool   // it was not steady at some report since the first hold
	steps     uint64 // of spanning operations, as counted at the last report
	floor     uint64 // of the tail, once what is marked is stored
	reread    bool   // the round reads the slot's records
	sent      bool   // the marked part of the tail has been sent
	leftOut   bool   // the round has no writes of the slot, from any replica

	awaited  []uint32 // see report.Awaits
	awaiting bool     // at the last report, only those kept it from being quiescent
	probe    *probe   // the last one; nil before the first
}

// probe is an empty function that is posted to a vnode's worker. If it does not run soon, the worker is stuck in a handler.
type probe struct {
	posted time.Time
	done   atomic.Bool
}

// stuck reports whether the slot's worker has left a probe waiting. It posts one if none waits.
func (w *slotView) stuck() bool {
	if w.probe == nil || w.probe.done.Load() {
		p := &probe{posted: time.Now()}
		w.probe = p
		w.tail.v.Post(func(*slot.Vnode) { p.done.Store(true) })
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

// open begins a session. It settles the reader's last one first.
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
// It also decides which new tails become trusted. One does if the round has read the slot's records. It also does if the
// round began at least SettleTime after the tail: every write from before the tail had by then reached the other replicas,
// whose tails were in the round. reader.mu is held.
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
		_, lacking := lack.Find(leftOut, s.rd.names[i/s.q]) // a member that was late has had no send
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
	if a.Hold && !s.held {
		s.slots.PostponeSlowMessages(s.token, shortHoldsTime)
	}
	s.held = s.held || a.Hold
	if s.held {
		s.slots.AskForLull(s.rd, s.Wait(lullTime, roundtrip.Hold+roundtrip.Stream))
	}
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
	r.Epoch = s.slots.Ring().Epoch // last: no gate is of a later one
	return r, nil
}

// noteHandler adds what v's worker is running.
func (r *report) noteHandler(v *slot.Vnode) {
	r.Slow = r.Slow || v.InSlowTurn()
	if age := v.HandlerTime(); age >= slot.SlowHandler {
		r.Handlers[v.ID.Service] = max(r.Handlers[v.ID.Service], age)
	}
}

// lookAtHints marks the hints of slot i if a asks for a mark. It reports whether the round may lack hints that a write's
// quorum has counted, and which are therefore acknowledged. reader.mu is held.
func (s *session) lookAtHints(i int, a *ask) (lost bool) {
	t := s.rd.slots[i]
	if a.Step == stepMark {
		t.hints.mark()
	}
	if !t.hints.whole() {
		t.hints.reset(s.rd, false)
		t.gap = hintGap{open: true} // a reading of records that began before the loss does not cover it
		return true                 // even if they have just been delivered: their owner may have marked its tail before
	}
	svc := s.rd.services[i/s.q]
	return t.gap.affects(s) && svc != nil && s.hints.Counted(s.Node, svc, ring.Partition(i%s.q))
}

// unknown is slotView.wanted until the next look at the slot's log.
const unknown = ^uint64(0)

// readable returns the vnodes of the slots that serve here, and nil for the others. It may open their files.
func (s *session) readable() []*slot.Vnode {
	vnodes := make([]*slot.Vnode, len(s.views))
	r := s.slots.Ring()
	for i := range vnodes {
		svc := s.rd.services[i/s.q]
		p := ring.Partition(i % s.q)
		if svc == nil || !svc.PlacedOn(r, p, s.Node) {
			s.rd.endTail(i)
		} else if v, err := s.slots.Open(svc, p, 0); err == nil && v.Readable() && v.Gate().Gen >= uint64(r.Gen(p)) {
			quiesce.Of(v).Status() // the first call reads the store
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
	log := s.logs.Progress(v) // before the mark: what it has applied is in the tail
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
	// After the mark: if the count is still that of the last report, the marked tail has no spanning step since then.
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
	// A leader that has just become steady may still owe its followers the commit that makes them so.
	w.active = w.active || s.held && st&steady == 0
	if a.Step == stepPoll && (st&current == 0 || a.Hold && w.active) {
		s.logs.Hurry(v, a.Hold)
	}
	w.quiescent = quiescent
	w.steps = steps
	w.awaited = awaited
	w.awaiting = only
	return st
}

// send answers a send or a flush.
func (s *session) send(ctx context.Context, a *ask) ([]piece, error) {
	s.close()
	pieces, written, err := s.take(a)
	if err != nil {
		return nil, err
	}
	// A write that fails, or that a crash takes back, must not have left the cluster.
	if err := awaitDurable(ctx, written); err != nil {
		return nil, err
	}
	switch {
	case s.keepsLull:
		s.slots.AskForLull(s.rd, retryEvery+lullTime)
	case a.Step == stepSend && s.rd.archive: // a backup needs a second cut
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
		if s.rd.room.Load() < s.wholeRoom/2 {
			s.rd.endTail(i)
		}
	}
}

// take returns the pieces that a asks for, and the tails that have some.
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
