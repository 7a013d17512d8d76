package cut

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/quiesce"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// session is one node's side of a round. follower.mu guards what the follower's next session reads.
type session struct {
	*Part
	f       *follower
	token   string
	opened  time.Time
	q       int
	views   []slotView
	sent    bool // it has answered a send
	held    bool // it has been asked to hold
	flushed bool // it has dropped writes that are stored only if this round is
}

// slotView is what a session knows of a slot.
type slotView struct {
	tail    *tail  // nil if it cannot be read
	wanted  uint64 // the index in its log that makes it current
	drained bool   // at the last report, like the next
	steps   uint64
	floor   uint64 // of the tail, once what is marked is stored
	reread  bool
	sent    bool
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

// open begins a session. It settles the follower's last one first.
func (c *Part) open(o *opening) (*session, error) {
	if q := c.slots.Ring().Q(); o.Partitions != q {
		return nil, wire.Errorf(wire.Conflict, "the round is for %d partitions, and this node has %d", o.Partitions, q)
	}
	if err := c.Clock.Pass(o.Settled); err != nil {
		return nil, err
	}
	f := c.follow(o)
	s := &session{Part: c, f: f, token: o.Token, opened: time.Now(), q: o.Partitions, views: make([]slotView, len(f.slots))}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch last := f.last; {
	case f.ended:
		return nil, errSuperseded
	case last == nil:
	case last.token == o.After:
		last.stored()
	case last.flushed, o.Seq < f.seq: // the follower lacks writes that were dropped
		for i := range f.slots {
			f.endTail(i)
			f.slots[i].hintsLost = f.archive
		}
	}
	f.last, f.seq = s, o.Seq
	return s, nil
}

// stored drops what the session has sent, which the follower now has. A tail is trusted if the follower has read the
// records since it began, or if the other replicas have told of all that was under way then. follower.mu is held.
func (s *session) stored() {
	for i := range s.views {
		w := &s.views[i]
		if t := &s.f.slots[i]; s.sent {
			t.hints.forgetMarked(s.f)
			t.hintsLost, t.rereadBy = t.hintsLost && t.rereadBy != s, nil
		}
		if w.tail == nil {
			continue
		}
		if w.sent {
			w.tail.forgetMarked(s.f)
			w.tail.floor = w.floor
		}
		w.tail.trusted = w.tail.trusted || w.reread || s.opened.Sub(w.tail.begun) >= s.Config.SettleTime
	}
}

func (s *session) close() { s.hold.want(s, false) }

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
	s.held = s.held || a.Hold
	if s.held {
		s.slots.AskForLull(s.f, lullTime)
	}
	s.hints.CheckPause()
	vnodes := s.readable()
	s.f.mu.Lock()
	defer s.f.mu.Unlock()
	if s.f.last != s {
		return nil, errSuperseded
	}
	s.f.idle.Reset(followerIdle)
	for _, i := range a.Slots {
		if i >= 0 && i < len(s.views) {
			s.views[i].reread, s.f.slots[i].rereadBy = s.views[i].tail != nil, s
		}
	}
	r := &report{Slots: make([]status, len(s.views))}
	for i, v := range vnodes {
		if s.lookAtHints(i, a) {
			r.LostHints = append(r.LostHints, i)
		}
		if a.Begin {
			s.views[i].wanted = unknown
		}
		if v != nil {
			r.Slots[i] = s.look(i, v, a)
			r.Slow = r.Slow || v.InSlowTurn()
		}
		if t := s.views[i].tail; a.Step == stepMark && !s.f.archive && r.Slots[i]&trusted != 0 && t.floor > 0 {
			if r.Floors == nil {
				r.Floors = make([]uint64, len(s.views))
			}
			r.Floors[i] = t.floor
		}
	}
	r.Epoch = s.slots.Ring().Epoch // last: no gate is of a later one
	return r, nil
}

// lookAtHints takes a's step for the hints of slot i, and reports whether the round may lack some that a quorum has
// counted. follower.mu is held.
func (s *session) lookAtHints(i int, a *ask) (lost bool) {
	t := &s.f.slots[i]
	if a.Step == stepMark {
		t.hints.mark()
	}
	if !t.hints.whole() {
		t.hints.reset(s.f, false)
		t.hintsLost, t.rereadBy = true, nil
		return true // even if they have just been delivered: their owner may have marked its tail before
	}
	svc := s.f.services[i/s.q]
	return t.hintsLost && t.rereadBy != s && svc != nil && s.hints.Counted(s.Node, svc, ring.Partition(i%s.q))
}

// unknown is slotView.wanted until the next look at the slot's log.
const unknown = ^uint64(0)

// readable returns the vnodes of the slots that serve here, and nil for the others. It may open their files.
func (s *session) readable() []*slot.Vnode {
	vnodes, r := make([]*slot.Vnode, len(s.views)), s.slots.Ring()
	for i := range vnodes {
		svc, p := s.f.services[i/s.q], ring.Partition(i%s.q)
		if svc == nil || !svc.PlacedOn(r, p, s.Node) {
			s.f.endTail(i)
		} else if v, err := s.slots.Open(svc, p, 0); err == nil && v.Readable() && v.Gate().Gen >= uint64(r.Gen(p)) {
			quiesce.Of(v).Status() // the first call reads the store
			vnodes[i] = v
		}
	}
	return vnodes
}

// look returns the status of slot i, and takes a's step there. follower.mu is held.
func (s *session) look(i int, v *slot.Vnode, a *ask) (st status) {
	w, t := &s.views[i], s.f.slots[i].own.Load()
	if t == nil || t.v != v || !t.intact() {
		s.f.endTail(i)
		t = &tail{v: v, breaks: breaksOf(v), begun: time.Now(), floor: s.logs.Progress(v).Time}
		s.f.slots[i].own.Store(t)
	}
	if w.tail != t {
		*w = slotView{tail: t, wanted: unknown}
	}
	log := s.logs.Progress(v) // before the mark: what it has applied is in the tail
	if w.wanted == unknown {
		w.wanted = log.Last
	}
	if a.Step == stepMark {
		if w.floor = log.Time; !t.mark() {
			return 0
		}
	}
	isDrained, steps := quiesce.Of(v).Status() // after the mark
	st = readable
	if t.trusted || w.reread {
		st |= trusted
	}
	if !log.Partial && log.Unapplied > w.wanted {
		st |= current
	}
	if isDrained && w.drained && steps == w.steps {
		st |= steady
	}
	if a.Step == stepPoll && (st&current == 0 || a.Hold && st&steady == 0) {
		s.logs.Hurry(v, a.Hold)
	}
	w.drained, w.steps = isDrained, steps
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
	if a.Step == stepSend && s.f.archive { // a backup needs a second cut
		s.slots.EndLull(s.f)
	}
	return pieces, nil
}

// take returns the pieces that a asks for, and the tails that have some.
func (s *session) take(a *ask) (pieces []piece, written []*tail, err error) {
	s.f.mu.Lock()
	defer s.f.mu.Unlock()
	if s.f.last != s {
		return nil, nil, errSuperseded
	}
	wanted := a.Slots
	for i := range s.views {
		all, whole := s.f.slots[i].hints.taken()
		if !whole {
			return nil, nil, errNoRoom
		}
		w := &s.views[i]
		if w.sent = len(wanted) > 0 && wanted[0] == i && w.tail != nil; w.sent {
			own, whole := w.tail.taken()
			if !whole {
				return nil, nil, errNoRoom
			}
			if wanted, all = wanted[1:], append(all, own...); len(own) > 0 {
				written = append(written, w.tail)
			}
		}
		for _, items := range all {
			pieces = append(pieces, piece{i, items})
		}
		if a.Step == stepFlush {
			if s.f.slots[i].hints.forgetMarked(s.f); w.sent {
				w.tail.forgetMarked(s.f)
			}
			w.sent, s.flushed = false, true
		}
	}
	if len(wanted) > 0 {
		return nil, nil, wire.Errorf(wire.BadRequest, "slot %d was not marked", wanted[0])
	}
	s.sent = a.Step == stepSend
	return pieces, written, nil
}

// Serve serves a stream of OpRound.
func (c *Part) Serve(ctx context.Context, in *transfer.Inbound) error {
	var first ask
	if err := in.Decode(&first); err != nil {
		return err
	}
	if first.Open == nil {
		return wire.Errorf(wire.BadRequest, "a round begins with its follower")
	}
	if first.Step == stepEnd {
		c.unfollow(func(f *follower) bool { return f.id == first.Open.ID })
		return in.Accept(report{})
	}
	s, err := c.open(first.Open)
	if err != nil {
		return err
	}
	defer s.close()
	for f, more := in.First, true; more; f, more = in.Next() {
		if err := s.answer(ctx, in, &f); err != nil {
			in.Fail(&f, err)
			break
		}
	}
	return nil
}

func (s *session) answer(ctx context.Context, in *transfer.Inbound, f *wire.Frame) error {
	var a ask
	if err := json.Unmarshal(f.Body, &a); err != nil {
		return wire.Errorf(wire.BadRequest, "decode a step of a round: %v", err)
	}
	if a.Step != stepSend && a.Step != stepFlush {
		r, err := s.report(ctx, &a)
		if err != nil {
			return err
		}
		body, err := json.Marshal(r)
		if err != nil {
			return err
		}
		return in.OK(f, body)
	}
	pieces, err := s.send(ctx, &a)
	if err != nil {
		return err
	}
	var chunk []byte
	for i, p := range pieces {
		chunk = wire.AppendBytes(binary.AppendUvarint(chunk, uint64(p.slot)), p.items)
		if i+1 < len(pieces) && len(chunk)+len(pieces[i+1].items) > pieceBytes {
			if err := in.Chunk(0, 0, chunk); err != nil {
				return err
			}
			chunk = chunk[:0]
		}
	}
	return in.Chunk(0, wire.FlagLast, chunk)
}
