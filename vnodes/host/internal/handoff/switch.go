package handoff

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// errNoRaftLeader ends an attempt instead of waiting, since WhileLeading would be held for as long.
var errNoRaftLeader = errors.New("raft has no leader that could commit the switch")

// switchOver pauses writers, sends the last changes and proposes the switch.
func (h *outbound) switchOver(ctx context.Context) error {
	hs := h.source
	d := h.d
	var leaving []*slot.Vnode
	for _, x := range h.shares {
		leaving = append(leaving, x.v)
	}
	if len(h.duties()) > 0 && !h.hearsLeader() {
		return errNoRaftLeader
	}
	release := h.holdDuties()
	defer release()
	if err := h.awaitResignation(ctx); err != nil {
		return err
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

// sealTimeout is how long writers may be paused: the last changes of each service are sent, and the target verifies them.
func sealTimeout(e *env.Env) time.Duration {
	return e.Wait(e.Config.SealTimeout, 2*roundtrip.Stream+len(e.Listed))
}

// hearsLeader reports whether raft is likely to commit a switch at once.
func (h *outbound) hearsLeader() bool {
	return h.source.Transfers.LeaderContact() <= h.source.Wait(leaderContact, roundtrip.Call)
}

// awaitSeal waits until there is a leader, and few enough slots of this node are sealed.
func (h *outbound) awaitSeal(ctx context.Context) error {
	for {
		for !h.hearsLeader() {
			if len(h.duties()) > 0 {
				return errNoRaftLeader
			}
			if !system.Sleep(ctx, 50*time.Millisecond) {
				return ctx.Err()
			}
		}
		unseal, ok := h.source.Pacer.AwaitSeal(ctx, sealTimeout(h.source.Env))
		if !ok {
			return ctx.Err()
		}
		if h.hearsLeader() {
			h.unseal = unseal
			return nil
		}
		unseal()
	}
}

// seal pauses writes, sends the remaining changes and waits until every target has verified
// its copy, for sealTimeout at most.
func (h *outbound) seal(ctx context.Context) error {
	h.d.Enter("sealed")
	h.progress = sealed
	pipes := h.pipes // the timer's goroutine may outlast this attempt
	late := time.AfterFunc(sealTimeout(h.source.Env), func() { closeStreams(pipes) })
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
	var targets errgroup.Group
	for _, p := range h.pipes {
		targets.Go(func() error {
			_, err := p.Ask(wire.FlagLast, body, sealTimeout(h.source.Env))
			return err
		})
	}
	if err := targets.Wait(); err != nil {
		return err
	}
	return h.source.Failpoint(wire.SourceReady)
}

// pauseWrites seals all vnodes.
func (h *outbound) pauseWrites(ctx context.Context) error {
	if h.d.Session.Kind != ring.StepDrop { // a drop takes no log along
		ctx, cancel := context.WithTimeout(ctx, sealTimeout(h.source.Env)/2)
		defer cancel()
		for _, x := range h.shares {
			if err := h.source.Logs.SealWhenMovable(ctx, x.v); err != nil {
				return err
			}
		}
	}
	return h.change(admission.Serving, admission.Sealed)
}

// change brings all vnodes from one phase to the next; those that have made the
// step before stay where they are.
func (h *outbound) change(from, to admission.Phase) error {
	for _, x := range h.shares {
		done := false
		ran := x.v.Do(func(v slot.Turn) { done = v.Change(from, to) })
		if !ran {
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
	if err := h.change(admission.Sealed, admission.Proposed); err != nil {
		_ = h.change(admission.Proposed, admission.Sealed) // those that made the step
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
		return errors.Join(fmt.Errorf("note the proposal: %w", err), h.change(admission.Proposed, admission.Sealed))
	}
	h.source.Slots.SetProposal(s)
	h.progress = proposed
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
