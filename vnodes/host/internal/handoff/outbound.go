package handoff

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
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
	progress progress
	unseal   func()
	span     wire.Span
}

// progress is how far an attempt has come.
type progress uint8

const (
	sending  progress = iota // the slots serve
	sealed                   // writers wait
	proposed                 // the outcome is raft's to decide
)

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
	h.pipes = nil
	h.flags = 0
	h.started = 0
	h.progress = sending
	h.unseal = func() {}
	h.span = h.trace()
	err := h.attempt(ctx)
	endSpan(h.span, err)
	h.unseal()
	h.release(ctx, err)
	return err
}

func (h *outbound) attempt(ctx context.Context) error {
	hs := h.source
	d := h.d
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
	for range tailRounds {
		for _, x := range h.shares {
			hs.Pacer.Count(ctx, x.v.Store) // on a busy disk that takes as long as a round, and must not be left to the seal
		}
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

// open starts the tails, unless an attempt before has, and opens a stream to each target.
func (h *outbound) open(ctx context.Context) error {
	s := h.d.Session
	r := h.source.Rings.Ring()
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
	open.Session = s
	open.Bytes = h.size()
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
func closeStreams(pipes []*transfer.Pipe) {
	for _, p := range pipes {
		p.Close()
	}
}

// release ends an attempt, which ended with err.
func (h *outbound) release(ctx context.Context, err error) {
	if err != nil && h.progress != proposed && h.resumes(err) {
		for _, p := range h.pipes {
			p.CollectAcks()
		}
	}
	closeStreams(h.pipes)
	for _, x := range h.shares[:h.started] {
		if h.progress != proposed {
			x.v.Do(func(v slot.Turn) { v.TellHandoff(h.d.Session.To, false) })
		}
	}
	if err == nil || h.progress == proposed || ctx.Err() != nil || !h.resumes(err) {
		h.forget()
		return
	}
	for _, x := range h.shares {
		x.tail.Give(x.taken)
		x.taken = make(map[string]struct{})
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
