package host

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A handoff resumes after a broken stream: the target keeps its staging files until the
// session ends, and the source remembers how far it has folded and which keys have changed
// since. After a restart of either node, or if the copies differ, the partition is sent again.

// openStage opens the stream to the target of a move or swap.
func (h *outbound) openStage(ctx context.Context, to ring.NodeID) error {
	open := handoffOpen{Mode: modeStage, Resume: true}
	body, err := h.dial(ctx, to, open)
	if err != nil {
		return err
	}
	var kept handoffKept
	if len(body) > 0 {
		if err := json.Unmarshal(body, &kept); err != nil {
			return wire.Errorf(wire.BadRequest, "handoff: %v", err)
		}
	}
	if h.adopt(&kept) {
		return nil
	}
	h.closeStreams()
	h.pipes = nil
	for _, x := range h.parts {
		x.folded, x.whole = nil, false
	}
	h.d.restart()
	open.Resume = false
	_, err = h.dial(ctx, to, open)
	return err
}

// adopt continues from what the target has kept; false if everything must be sent again.
func (h *outbound) adopt(kept *handoffKept) bool {
	for _, x := range h.parts {
		has, ok := kept.Services[x.v.svc.Name]
		switch {
		case !ok && x.folded == nil, ok && x.whole:
		case !ok, x.folded == nil: // one side has started over
			return false
		case bytes.Compare(has.Key, x.folded) > 0: // acknowledgements were lost
			x.folded = has.Key
		}
	}
	return true
}

// forget discards the progress, so that the next attempt starts over.
func (h *outbound) forget() {
	for _, x := range h.parts {
		x.v.unfollow(x.tail)
	}
	h.parts = nil
}

// usable reports whether the vnodes are still those that the tails follow.
func (h *outbound) usable() bool {
	if len(h.parts) != len(h.source.involved(&h.d.session, h.source.rings.Ring())) {
		return false
	}
	for _, x := range h.parts {
		if x.v.svc.vnodes[h.d.session.Partition].Load() != x.v {
			return false
		}
	}
	return true
}

// resumes reports whether the next attempt may go on where this one ended, with err.
func (h *outbound) resumes(err error) bool {
	if h.d.session.Kind == ring.StepDrop {
		return false
	}
	e, ok := errors.AsType[*wire.Error](err)
	return !ok || e.Code != wire.Conflict // the copies differ, or the session has ended
}

// onAck calls fn when the target has acknowledged everything sent so far. It does nothing with
// several targets: such a handoff never resumes.
func (h *outbound) onAck(fn func()) {
	if len(h.pipes) == 1 {
		h.pipes[0].whenAcked(fn)
	}
}
