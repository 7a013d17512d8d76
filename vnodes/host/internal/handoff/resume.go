package handoff

import (
	"bytes"
	"context"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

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
	h.closeStreams()
	h.pipes = nil
	for _, x := range h.shares {
		x.folded, x.whole = nil, false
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
		x.v.Unfollow(x.tail)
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
