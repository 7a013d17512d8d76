package handoff

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/tail"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	shortTail     = 256                    // keys: few enough to send while sealed
	tailRounds    = 50                     // then the seal is tried anyway; it holds the writers
	leaderContact = 500 * time.Millisecond // a switch needs contact with the raft leader this recently
)

// outbound is the source's record of one move, swap or drop. It outlives a failed attempt, so
// that the next one resumes after what the target has acknowledged. Only its driver uses it.
type outbound struct {
	source *source
	d      *transfer.Job
	shares []*share

	// of the attempt under way
	pipes    []*transfer.Pipe
	flags    wire.Flags // of chunks
	started  int        // how many shares have passed HandoffStarting
	sealed   bool       // writers wait
	unseal   func()
	proposed bool // the outcome is now raft's to decide
	span     wire.Span
}

// share is one service's part of an outbound.
type share struct {
	v      *slot.Vnode
	size   storage.Digest // estimated at the beginning
	tail   *tail.Tail
	folded []byte              // all up to this key is acknowledged by the target
	whole  bool                // everything has been folded and acknowledged
	taken  map[string]struct{} // keys of the tail that are sent and not acknowledged yet
}

// try runs one attempt: fold, tail, seal, propose, settle.
func (h *outbound) try(ctx context.Context) error {
	if h.shares == nil || !h.usable() {
		h.forget()
		h.d.Restart()
	}
	h.pipes, h.flags, h.started, h.sealed, h.proposed, h.unseal = nil, 0, 0, false, false, func() {}
	h.span = h.trace()
	err := h.attempt(ctx)
	endSpan(h.span, err)
	h.unseal()
	h.release(ctx, err)
	return err
}

func (h *outbound) attempt(ctx context.Context) error {
	hs, d := h.source, h.d
	// After a restart, only a ring in which the session was open can tell how it ended.
	if err := hs.Journal.PinEpoch(hs.Rings.Ring().Epoch); err != nil {
		return err
	}
	if err := hs.Failpoint(wire.SourceBegun); err != nil {
		return err
	}
	folded, err := h.awaitFold(ctx)
	if err != nil {
		return err
	}
	defer folded()
	if err := errors.Join(h.open(ctx), hs.Failpoint(wire.SourceOpened)); err != nil {
		return err
	}
	if d.Total.Load() == 0 {
		for _, x := range h.shares {
			d.Total.Add(x.size.Records)
		}
	}
	d.Enter("fold")
	for _, x := range h.shares {
		if err := h.fold(ctx, x); err != nil {
			return fmt.Errorf("send records: %w", err)
		}
	}
	folded()
	if err := hs.Failpoint(wire.SourceFolded); err != nil {
		return err
	}
	d.Enter("tail")
	for _, x := range h.shares {
		hs.Pacer.Count(ctx, x.v.Store) // its lookups find the file in the page cache now
	}
	for round := 0; round < tailRounds; round++ {
		n, err := h.sendTails(ctx)
		if err = errors.Join(err, hs.Failpoint(wire.SourceTail)); err != nil {
			return fmt.Errorf("send changes: %w", err)
		}
		if n < shortTail {
			break
		}
	}
	return h.switchOver(ctx)
}

// switchOver pauses writers, sends the last changes and proposes the switch.
func (h *outbound) switchOver(ctx context.Context) error {
	hs, d := h.source, h.d
	var leaving []*slot.Vnode
	for _, x := range h.shares {
		leaving = append(leaving, x.v)
	}
	stay, err := hs.Logs.PrepareLeave(ctx, &d.Session, leaving)
	if err != nil {
		return err
	}
	defer stay()
	if err := h.awaitSeal(ctx); err != nil {
		return err
	}
	h.flags = wire.FlagSealed                   // no more pacing at the target: other handoffs wait to seal
	if _, err := h.sendTails(ctx); err != nil { // changes made while waiting to seal
		return fmt.Errorf("send changes: %w", err)
	}
	for _, x := range h.shares {
		x.v.Store.Digest() // computed now, so that it is quick under the seal
	}
	err = h.seal(ctx)
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		hs.unseal(&d.Session)
		return fmt.Errorf("seal: %w", err)
	}
	if err := h.propose(); err != nil {
		return err
	}
	return hs.settle(ctx, h)
}

// open starts the tails, unless an attempt before has, and opens a stream to each target.
func (h *outbound) open(ctx context.Context) error {
	s, r := h.d.Session, h.source.Rings.Ring()
	if h.shares == nil {
		for _, svc := range h.source.Involved(&s, r) {
			v, werr := h.source.Slots.Open(svc, s.Partition, 0)
			if werr != nil {
				h.forget()
				return werr
			}
			v.Store.AwaitFlush()
			h.shares = append(h.shares, &share{v: v, size: v.Store.Estimate(), tail: tail.Start(v), taken: make(map[string]struct{})})
		}
	}
	for _, x := range h.shares {
		if err := errors.Join(x.v.Check(), x.v.HandoffStarting(s.To)); err != nil {
			return err
		}
		h.started++
	}
	if len(h.shares) == 0 {
		return nil // a change of places that moves nobody's data
	}
	if s.Kind != ring.StepDrop {
		return h.openStage(ctx, s.To)
	}
	for _, to := range s.Targets(r) {
		if err := h.dial(ctx, to, transfer.Opening{Mode: transfer.ModeMerge}, nil); err != nil {
			return err
		}
	}
	return nil
}

// dial opens a stream to a target and decodes its answer into has.
func (h *outbound) dial(ctx context.Context, to ring.NodeID, open transfer.Opening, has any) error {
	s := h.d.Session
	open.Session, open.Bytes = s, h.size()
	if h.span != nil {
		open.Trace = h.span.Trace().String()
	}
	for _, x := range h.shares {
		open.Services = append(open.Services, x.v.Service.Name)
	}
	p, err := transfer.Dial(ctx, h.source.Env, to, wire.OpHandoff, s.Partition, s.Gen)
	if err != nil {
		return fmt.Errorf("reach %s: %w", to, err)
	}
	h.pipes = append(h.pipes, p)
	if _, err := p.AskJSON(open, has, env.StreamTimeout); err != nil {
		return fmt.Errorf("%s: %w", to, err)
	}
	return nil
}

// size is about how many bytes the records have.
func (h *outbound) size() (n int64) {
	for _, x := range h.shares {
		n += x.size.Bytes
	}
	return n
}

// closeStreams breaks the streams, so that whoever waits for them stops.
func (h *outbound) closeStreams() {
	for _, p := range h.pipes {
		p.Close()
	}
}

// release ends an attempt, which ended with err.
func (h *outbound) release(ctx context.Context, err error) {
	if err != nil && !h.proposed && h.resumes(err) {
		for _, p := range h.pipes {
			p.DrainBriefly()
		}
	}
	h.closeStreams()
	for _, x := range h.shares[:h.started] {
		if !h.proposed {
			x.v.Do(func(v *slot.Vnode) { v.TellHandoff(h.d.Session.To, false) })
		}
	}
	if err == nil || h.proposed || ctx.Err() != nil || !h.resumes(err) {
		h.forget()
		return
	}
	for _, x := range h.shares {
		x.tail.Give(x.taken)
		x.taken = make(map[string]struct{})
	}
}

// awaitSeal waits until there is a leader, and few enough slots of this node are sealed.
func (h *outbound) awaitSeal(ctx context.Context) error {
	for {
		for h.source.Transfers.LeaderContact() > leaderContact {
			if !system.Sleep(ctx, 50*time.Millisecond) {
				return ctx.Err()
			}
		}
		unseal, ok := h.source.Pacer.SealInTurn(ctx, h.source.Config.SealTimeout)
		if !ok {
			return ctx.Err()
		}
		if h.source.Transfers.LeaderContact() <= leaderContact {
			h.unseal = unseal
			return nil
		}
		unseal()
	}
}

// seal pauses writes, sends the remaining changes and waits until every target has verified
// its copy, for SealTimeout at most.
func (h *outbound) seal(ctx context.Context) error {
	h.d.Enter("sealed")
	h.sealed = true
	late := time.AfterFunc(h.source.Config.SealTimeout, h.closeStreams)
	defer late.Stop()
	if err := errors.Join(h.pauseWrites(ctx), h.source.Failpoint(wire.SourceSealed)); err != nil {
		return err
	}
	if _, err := h.sendTails(ctx); err != nil {
		return err
	}
	end := streamEnd{Digests: make(map[string]storage.Digest), Groups: make(map[string]*journal.LogState)}
	for _, x := range h.shares {
		end.Digests[x.v.Service.Name] = x.v.Store.Digest()
		if h.d.Session.Kind == ring.StepDrop {
			continue
		}
		state, err := h.source.Logs.Export(x.v, h.d.Session.To)
		if err != nil {
			return err
		}
		if state != nil {
			end.Groups[x.v.Service.Name] = state
		}
	}
	body, err := json.Marshal(end)
	if err = errors.Join(err, h.source.Failpoint(wire.SourceEnded)); err != nil {
		return err
	}
	for _, p := range h.pipes {
		if _, err := p.Ask(wire.FlagLast, body, h.source.Config.SealTimeout); err != nil {
			return err
		}
	}
	return h.source.Failpoint(wire.SourceReady)
}

// pauseWrites seals all vnodes.
func (h *outbound) pauseWrites(ctx context.Context) error {
	if h.d.Session.Kind != ring.StepDrop { // a drop takes no log along
		ctx, cancel := context.WithTimeout(ctx, h.source.Config.SealTimeout/2)
		defer cancel()
		for _, x := range h.shares {
			if err := h.source.Logs.SealWhenMovable(ctx, x.v); err != nil {
				return err
			}
		}
	}
	return h.change(slot.Serving, slot.Sealed)
}

// change brings all vnodes from one phase to the next; those that have made the
// step before stay where they are.
func (h *outbound) change(from, to slot.Phase) error {
	for _, x := range h.shares {
		done := false
		if !x.v.Do(func(v *slot.Vnode) { done = v.Change(from, to) }) {
			return storage.ErrClosed
		}
		if !done {
			return fmt.Errorf("the vnode of service %s has changed its phase during the transfer", x.v.Service.Name)
		}
	}
	return nil
}

// propose makes the point of no return durable: from here on the vnodes answer
// nothing until the outcome is known.
func (h *outbound) propose() error {
	s := h.d.Session
	if err := h.change(slot.Sealed, slot.Proposed); err != nil {
		_ = h.change(slot.Proposed, slot.Sealed) // those that made the step
		h.source.unseal(&s)
		return err
	}
	note := journal.SessionNote{Session: s, State: journal.NoteProposed, Digests: make(map[string]storage.Digest)}
	for _, x := range h.shares {
		note.Digests[x.v.Service.Name] = x.v.Store.Digest()
	}
	err := h.source.Failpoint(wire.SourceProposing)
	if err == nil {
		err = h.source.Journal.PutSession(note)
	}
	if err != nil {
		// It may be on the disk or not: stay sealed, and try again from the start.
		return errors.Join(fmt.Errorf("note the proposal: %w", err), h.change(slot.Proposed, slot.Sealed))
	}
	h.source.Slots.SetProposal(s)
	h.proposed = true
	return nil
}

// tell lets the target know that the session is committed.
func (h *outbound) tell() {
	if h.d.Session.Kind == ring.StepDrop || h.shares == nil {
		return // no target waits on an open stream
	}
	for _, p := range h.pipes {
		if err := p.Announce(h.source.Epoch()); err != nil {
			h.source.Log.Debug("target not told of the switch", "transfer", h.d.Session.ID, "err", err)
		}
	}
}

// trace begins the span of an attempt to hand over; nil if it is not traced.
func (h *outbound) trace() wire.Span {
	t := h.source.Config.Tracer
	if t == nil {
		return nil
	}
	s := &h.d.Session
	return t.Start(nil, "handoff "+string(s.Kind), wire.SpanInfo{Partition: int(s.Partition), Peer: string(s.To)})
}

// endSpan says how a span ended, if there is one.
func endSpan(s wire.Span, err error) {
	if s == nil {
		return
	}
	code := wire.OK
	if e, ok := errors.AsType[*wire.Error](err); ok {
		code = e.Code
	} else if err != nil {
		code = wire.Unavailable // it is tried again
	}
	s.End(code)
}
