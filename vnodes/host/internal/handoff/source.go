package handoff

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// source drives the sessions that this node is responsible for, from the first
// attempt to the outcome. The state of each is an outbound.
type source struct {
	*env.Env
	Needs
	cleaner *cleaner

	folding transfer.Queue // see awaitFold
}

// schedule starts a driver for each open session that this node drives, and cancels those
// whose session has ended. A ring must be installed.
func (hs *source) schedule() {
	open := make(map[ring.Partition]journal.Session)
	for _, s := range hs.Transfers.Sessions() {
		if s.Drives(hs.Node) {
			open[s.Partition] = s
		}
	}
	maps.Copy(open, hs.Slots.Proposed()) // a proposal is resolved first, even if its session has ended
	for _, d := range hs.Jobs.All() {
		if id := d.Session.ID; id != "" && open[d.Session.Partition].ID != id {
			d.Cancel()
		}
	}
	for p, s := range open {
		hs.Jobs.Start(fmt.Sprintf("session-%d", p), s, hs.run) // one at a time: they seal the same vnodes
	}
}

// run retries the session until it is committed or aborted.
func (hs *source) run(ctx context.Context, d *transfer.Job) {
	s := d.Session
	h := &outbound{source: hs, d: d}
	stall := newStallDetector(hs.Config.StallTime)
	for wait := (system.Backoff{First: 50 * time.Millisecond, Limit: 2 * time.Second}); ; {
		err := hs.attempt(ctx, h)
		if err == nil || ctx.Err() != nil {
			break
		}
		hs.Log.Info("transfer attempt ended", "transfer", s.ID, "partition", s.Partition, "kind", s.Kind, "to", s.To, "err", err)
		d.Enter("waiting")
		if stall.over(d.Records.Load(), time.Now()) {
			hs.abandon(ctx, &s, err)
		}
		if !wait.Sleep(ctx) {
			break
		}
	}
	h.forget()
	// An attempt whose proposal could not be noted has left the gates sealed.
	if committed, over := hs.Slots.Outcome(&s); over && !committed {
		hs.unseal(&s)
	}
}

func (hs *source) attempt(ctx context.Context, h *outbound) error {
	s := h.d.Session
	prior, proposes := hs.Slots.Proposal(s.Partition)
	switch {
	case proposes && prior.ID == s.ID:
		return hs.settle(ctx, h)
	case proposes:
		return fmt.Errorf("the outcome of the partition's earlier session %s is not known yet", prior.ID)
	}
	if _, over := hs.Slots.Outcome(&s); over {
		return nil
	}
	if err := mayMove(hs.Env, &s); err != nil {
		return err
	}
	if s.Kind == ring.StepAdd {
		return hs.addSlot(ctx, h.d)
	}
	return h.try(ctx)
}

// addSlot carries out a session that adds a slot on this node: it copies the other replicas'
// records, then commits the slot as readable.
func (hs *source) addSlot(ctx context.Context, d *transfer.Job) error {
	s := d.Session
	services := hs.Involved(&s, hs.Rings.Ring())
	d.Restart()
	d.Enter("fill")
	if err := hs.Failpoint(wire.FillBegun); err != nil {
		return err
	}
	fill := func() error { return hs.Fill(ctx, d, services) }
	if err := errors.Join(hs.Logs.AddVoters(ctx, services, s.Partition, fill), hs.Failpoint(wire.FillDone)); err != nil {
		return err
	}
	d.Enter("commit")
	// After a restart with an older ring, the slot would be taken for one that was never filled.
	if err := hs.Slots.PinRing(); err != nil {
		return err
	}
	if err := hs.Transfers.Commit(ctx, s); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	hs.Slots.Install()
	return nil
}

// settle proposes the switch and waits for its outcome. The gates stay proposed until then,
// even across a restart.
func (hs *source) settle(ctx context.Context, h *outbound) error {
	h.d.Enter("proposed")
	s := h.d.Session
	for wait := (system.Backoff{First: 20 * time.Millisecond, Limit: time.Second}); ; {
		if committed, over := hs.Slots.Outcome(&s); over {
			return hs.conclude(h, committed)
		}
		err := hs.Failpoint(wire.SourceProposed)
		if err == nil {
			err = hs.commit(ctx, &s)
		}
		if err == nil {
			return hs.conclude(h, true)
		}
		if committed, over := hs.Slots.Outcome(&s); over {
			return hs.conclude(h, committed)
		}
		hs.Log.Info("transfer outcome not known yet", "transfer", s.ID, "partition", s.Partition, "err", err)
		if !wait.Sleep(ctx) {
			return ctx.Err()
		}
	}
}

// commit asks for the commit of s. If a fallback took writes while this node was restarting,
// the target lacks them: then s is aborted, so that the hints come here first.
func (hs *source) commit(ctx context.Context, s *journal.Session) error {
	switch waits, held := hs.Hints.Awaited(s); {
	case held:
		err := hs.Transfers.Abort(ctx, *s, "another node has taken writes for the source")
		return errors.Join(errors.New("another node has taken writes for this one"), err)
	case waits:
		return errors.New("the other members have not said yet whether they have taken writes for this one")
	}
	return hs.Transfers.Commit(ctx, *s)
}

// conclude opens or closes the gates according to the outcome. The note of a committed session
// stays until the cleaner has deleted the files.
func (hs *source) conclude(h *outbound, committed bool) error {
	d := h.d
	s := h.d.Session
	point := wire.SourceAborted
	if committed {
		point = wire.SourceCommitted
	}
	if err := hs.Failpoint(point); err != nil {
		return err
	}
	if committed {
		h.tell()
		hs.Slots.Install()
		if hs.Slots.Ring().Gen(s.Partition) <= s.Gen { // closing; the next start finishes this
			return errors.New("the ring that the transfer has made is not in force here")
		}
		hs.Log.Info("partition handed off", "transfer", s.ID, "partition", s.Partition, "kind", s.Kind, "to", s.To,
			"items", d.Records.Load(), "bytes", d.Bytes.Load(), "elapsed", hs.Now().Sub(d.Begun))
	} else if err := hs.Journal.DeleteSession(s.ID); err != nil {
		return fmt.Errorf("forget the aborted session: %w", err)
	}
	hs.Slots.ClearProposal(s.Partition)
	hs.cleaner.sessionDecided(s.Partition)
	for _, v := range hs.vnodesOf(&s) {
		v.Do(func(v slot.Turn) {
			v.SetGate(hs.Slots.Gate(v.Service, s.Partition))
			v.TellHandoff(s.To, committed)
		})
	}
	return hs.Failpoint(wire.SourceConcluded)
}

// unseal lets the vnodes that s has sealed serve again.
func (hs *source) unseal(s *journal.Session) {
	for _, v := range hs.vnodesOf(s) {
		v.Do(func(v slot.Turn) { v.Change(admission.Sealed, admission.Serving) })
	}
}

// vnodesOf returns the open vnodes that s moves, or had sealed before their replica count changed.
func (hs *source) vnodesOf(s *journal.Session) (all []*slot.Vnode) {
	for _, svc := range hs.Services {
		v := hs.Slots.Get(svc, s.Partition)
		if v == nil {
			continue
		}
		if now := v.Gate().Phase; now == admission.Sealed || now == admission.Proposed || s.Moves(svc.Replicas(hs.Slots.Ring())) {
			all = append(all, v)
		}
	}
	return all
}

// abandon asks to abort a stalled session, which frees its place for others; the step is
// retried in a new session. Raft decides: the session may be committed already.
func (hs *source) abandon(ctx context.Context, s *journal.Session, err error) {
	if err := hs.Failpoint(wire.SourceGivingUp); err != nil {
		return
	}
	hs.Log.Warn("transfer stalled", "transfer", s.ID, "partition", s.Partition, "kind", s.Kind, "to", s.To, "err", err)
	if aerr := hs.Transfers.Abort(ctx, *s, "stalled: "+err.Error()); aerr != nil && ctx.Err() == nil {
		hs.Log.Info("stalled transfer not aborted", "transfer", s.ID, "err", aerr)
	}
}

// stallDetector detects that attempts make no progress.
type stallDetector struct {
	limit   time.Duration
	records int64
	since   time.Time // when records was first seen
}

func newStallDetector(limit time.Duration) *stallDetector {
	return &stallDetector{limit: limit, records: -1}
}

// over reports whether records has not changed for the limit.
func (s *stallDetector) over(records int64, now time.Time) bool {
	if records != s.records {
		s.records = records
		s.since = now
		return false
	}
	return now.Sub(s.since) > s.limit
}

// mayMove fails if s would leave the data of a service behind.
func mayMove(e *env.Env, s *journal.Session) error {
	if err := e.Config.Registry.CheckStep(s.Step); err != nil {
		return err
	}
	return e.CheckNoneIdle()
}
