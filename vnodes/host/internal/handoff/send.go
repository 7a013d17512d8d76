package handoff

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// awaitFold lets large partitions go to a target one at a time. Together they would be no faster, since
// bulk work runs one slice at a time; but each would collect a longer tail, and all would switch at once.
// done is idempotent.
func (h *outbound) awaitFold(ctx context.Context) (done func(), err error) {
	hs := h.source
	s := &h.d.Session
	var size int64
	for _, svc := range hs.Involved(s, hs.Rings.Ring()) {
		if info, err := os.Stat(filepath.Join(hs.Config.Dir, svc.File(s.Partition))); err == nil {
			size += info.Size()
		}
	}
	resumed := h.d.Records.Load() > 0 // its tails are growing
	if size < transfer.LargeBytes || resumed || s.Kind == ring.StepDrop {
		return func() {}, nil
	}
	return hs.folding.Await(ctx, h.d, s.To)
}

// fold sends all durable records after those that the target has acknowledged. The tail
// collects what changes meanwhile.
func (h *outbound) fold(ctx context.Context, x *share) error {
	if x.whole {
		return nil
	}
	v := x.v
	if err := v.Store.Sync(); err != nil { // what was appended before the tail began
		return err
	}
	var from []byte
	if x.folded != nil {
		from = append(bytes.Clone(x.folded), 0)
	}
	sent := x.folded != nil
	err := transfer.Scan(ctx, h.source.Env, v.Store, from, nil, func(o *transfer.Chunker) error {
		if err := h.send(ctx, v, o); err != nil {
			return err
		}
		sent = true
		key := bytes.Clone(o.Last)
		h.onAck(func() { x.folded = key })
		return nil
	})
	if err != nil {
		return err
	}
	if sent && h.d.Session.Kind != ring.StepDrop {
		if err := h.send(ctx, v, new(transfer.Chunker)); err != nil { // an empty chunk ends the sorted part
			return err
		}
	}
	h.onAck(func() { x.whole = true })
	return nil
}

// send sends a chunk to every target.
func (h *outbound) send(ctx context.Context, v *slot.Vnode, o *transfer.Chunker) error {
	if err := h.source.Failpoint(wire.SourceChunk); err != nil {
		return err
	}
	if h.progress == sending && !h.source.Pacer.Out.Pass(ctx, o.Bytes*len(h.pipes)) {
		return ctx.Err()
	}
	body := o.Body()
	flags := h.flags | transfer.BusyFlag(h.source.Env)
	for _, p := range h.pipes {
		if err := p.Chunk(v.Service.ID, flags, body); err != nil {
			return err
		}
	}
	if records, size := o.Records, o.Bytes; len(h.pipes) > 0 {
		h.pipes[0].WhenAcked(func() { h.d.Count(records, size) }) // socket buffers hold megabytes
	}
	return nil
}

// sendTails sends the records whose keys changed since the last call and returns
// how many they were. Unless sealed, it waits until the targets have all of them.
func (h *outbound) sendTails(ctx context.Context) (int, error) {
	total := 0
	for _, x := range h.shares {
		keys := x.tail.Take()
		maps.Copy(x.taken, keys)
		total += len(keys)
		h.d.Total.Add(int64(len(keys)))
		o := transfer.Chunker{Limit: h.source.Config.ChunkBytes, Flush: func(o *transfer.Chunker) error { return h.send(ctx, x.v, o) }}
		if err := x.v.Store.VisitKeys(keys, o.Add); err != nil {
			return 0, err
		}
		if err := o.End(); err != nil {
			return 0, err
		}
	}
	if h.progress != sending {
		return total, nil
	}
	for _, p := range h.pipes {
		if err := p.AwaitAcks(); err != nil {
			return 0, err
		}
	}
	for _, x := range h.shares {
		clear(x.taken)
	}
	return total, nil
}

// A handoff resumes after a broken stream: the target keeps its staging files until the
// session ends, and the source remembers how far it has folded and which keys have changed
// since. After a restart of either node, or if the copies differ, the partition is sent again.

// openStage opens the stream to the target of a move or swap.
func (h *outbound) openStage(ctx context.Context, to ring.NodeID) error {
	open := transfer.Opening{Mode: transfer.ModeStage, Resume: true}
	var has keptAnswer
	if err := h.dial(ctx, to, open, &has); err != nil || h.adopt(&has) {
		return err
	}
	closeStreams(h.pipes)
	h.pipes = nil
	for _, x := range h.shares {
		x.folded = nil
		x.whole = false
	}
	h.d.Restart()
	open.Resume = false
	return h.dial(ctx, to, open, nil)
}

// adopt continues from what the target has kept; false if everything must be sent again.
func (h *outbound) adopt(has *keptAnswer) bool {
	for _, x := range h.shares {
		at, ok := has.Services[x.v.Service.Name]
		switch {
		case !ok && x.folded == nil, ok && x.whole:
		case !ok, x.folded == nil: // one side has started over
			return false
		case bytes.Compare(at.Key, x.folded) > 0: // acknowledgements were lost
			x.folded = at.Key
		}
	}
	return true
}

// forget discards the progress, so that the next attempt starts over.
func (h *outbound) forget() {
	for _, x := range h.shares {
		x.tail.Stop()
	}
	h.shares = nil
}

// usable reports whether the vnodes are still those that the tails follow.
func (h *outbound) usable() bool {
	if len(h.shares) != len(h.source.Involved(&h.d.Session, h.source.Rings.Ring())) {
		return false
	}
	for _, x := range h.shares {
		if h.source.Slots.Get(x.v.Service, h.d.Session.Partition) != x.v {
			return false
		}
	}
	return true
}

// resumes reports whether the next attempt may go on where this one ended, with err.
func (h *outbound) resumes(err error) bool {
	if h.d.Session.Kind == ring.StepDrop {
		return false
	}
	e, ok := errors.AsType[*wire.Error](err)
	return !ok || e.Code != wire.Conflict // the copies differ, or the session has ended
}

// onAck calls fn when the target has acknowledged everything sent so far. It does nothing with
// several targets: such a handoff never resumes.
func (h *outbound) onAck(fn func()) {
	if len(h.pipes) == 1 {
		h.pipes[0].WhenAcked(fn)
	}
}
