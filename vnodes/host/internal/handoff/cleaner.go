package handoff

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// cleaner deletes the files and session notes of slots that have left this node, once
// their successors confirm that they serve them.
type cleaner struct {
	*env.Env
	slots *slot.Table
	jobs  *transfer.Jobs

	pending sync.Map // set of ring.Partition: a session was decided, and its note may remain
}

// sessionDecided has the next schedule clean up after a handoff of p.
func (cl *cleaner) sessionDecided(p ring.Partition) { cl.pending.Store(p, true) }

// schedule starts a job for each partition that has leftover files or a decided session.
func (cl *cleaner) schedule() {
	r := cl.slots.Ring()
	for p := range r.Assignments {
		p := ring.Partition(p)
		left, decided := cl.slots.Leftovers(p)
		_, noted := cl.pending.Load(p)
		if len(left) > 0 || noted && decided {
			cl.jobs.Start(fmt.Sprintf("clean-%d", p), journal.Session{Step: ring.Step{Kind: transfer.KindClean, Partition: p, From: cl.Node}}, cl.clean)
		}
	}
}

// clean retries cleanOnce until it succeeds.
func (cl *cleaner) clean(ctx context.Context, d *transfer.Job) {
	p := d.Session.Partition
	d.Enter("confirm")
	for wait := (system.Backoff{First: 10 * time.Millisecond, Limit: time.Second}); ; {
		err := cl.cleanOnce(ctx, p)
		if err == nil {
			return
		}
		cl.Log.Debug("copy kept until its new owner confirms", "partition", p, "err", err)
		if !wait.Sleep(ctx) {
			return
		}
	}
}

func (cl *cleaner) cleanOnce(ctx context.Context, p ring.Partition) error {
	r := cl.slots.Ring()
	left, _ := cl.slots.Leftovers(p)
	notes, err := cl.Journal.Sessions()
	if err != nil {
		return err
	}
	for _, svc := range left {
		successors := successorsIn(notes, svc, r, p)
		if err := errors.Join(cl.confirmed(ctx, svc, r, p, successors), cl.Failpoint(wire.SourceConfirmed)); err != nil {
			return err
		}
		if err := cl.rescueOnlyCopy(ctx, svc, r, p, successors); err != nil {
			return err
		}
		if err := cl.rescueLeftBehind(ctx, svc, r, p, notes); err != nil {
			return err
		}
		if err := errors.Join(cl.dropLeftover(svc, r, p), cl.Failpoint(wire.SourceDropped)); err != nil {
			return err
		}
	}
	return cl.deleteNotes(p)
}

// confirmed asks the replicas of p under ring r whether they serve it. All that are up must
// say yes, and at least one. This node's successors must be up.
func (cl *cleaner) confirmed(ctx context.Context, svc *service.Service, r *ring.Ring, p ring.Partition, successors map[ring.NodeID]ring.Gen) error {
	yes := 0
	for _, x := range svc.Members(r, p) {
		up := cl.Config.Up(x.Node)
		if _, successor := successors[x.Node]; successor && !up {
			return fmt.Errorf("its new owner %s is down", x.Node)
		}
		if x.CatchingUp || !up {
			continue
		}
		if err := transfer.Confirm(ctx, cl.slots, svc, r, p, x.Node); err != nil {
			return fmt.Errorf("%s: %w", x.Node, err)
		}
		yes++
	}
	if yes == 0 {
		return errors.New("no node that serves the partition is up")
	}
	return nil
}

// successorsIn returns the nodes that this node handed its slot of p to, with the gen at which each
// session began.
func successorsIn(notes []journal.SessionNote, svc *service.Service, r *ring.Ring, p ring.Partition) map[ring.NodeID]ring.Gen {
	all := make(map[ring.NodeID]ring.Gen)
	for _, n := range notes {
		s := &n.Session
		if n.State == journal.NoteProposed && s.Partition == p && s.Kind != ring.StepDrop && s.Moves(svc.Replicas(r)) {
			all[s.To] = s.Gen
		}
	}
	return all
}

// rescueOnlyCopy merges this node's copy of a slot with one replica into the current owner's,
// if the successor has lost the slot and a node was forced out since. The successor never
// confirmed the records, so these may be the only ones.
func (cl *cleaner) rescueOnlyCopy(ctx context.Context, svc *service.Service, r *ring.Ring, p ring.Partition, successors map[ring.NodeID]ring.Gen) error {
	if svc.Replicas(r) != 1 {
		return nil
	}
	owner := r.Owner(p)
	if _, ok := successors[owner]; ok {
		return nil
	}
	for _, began := range successors {
		if r.Assignments[p].Forced <= began {
			continue
		}
		records, err := cl.pushLeftover(ctx, svc, p, owner, transfer.ModeCopy)
		if err != nil {
			return fmt.Errorf("merge what may be the only copy into that of %s: %w", owner, err)
		}
		cl.Log.Warn("copy merged into that of the slot's new owner: the node that it was handed to was forced out. What was written or deleted there since is as it was before",
			"service", svc.Name, "partition", p, "to", owner, "items", records)
		return nil
	}
	return nil
}

// rescueLeftBehind merges a file that no session has handed over into the current replicas. Older versions
// left such files when they moved a slot while its service was idle, and they may be the only copies.
func (cl *cleaner) rescueLeftBehind(ctx context.Context, svc *service.Service, r *ring.Ring, p ring.Partition, notes []journal.SessionNote) error {
	place := r.Place(p, cl.Node)
	givenUp := place >= 0 && place < svc.Count(r).Old // by a fall of the count, after the slots that stay have caught up
	if givenUp || !cl.HadFile(svc, p) {
		return nil
	}
	handedOver := func(n journal.SessionNote) bool {
		return n.State == journal.NoteProposed && n.Session.Partition == p && n.Moves(svc.Name)
	}
	if slices.ContainsFunc(notes, handedOver) {
		return nil
	}
	for _, x := range svc.Voters(r, p) {
		if _, err := cl.pushLeftover(ctx, svc, p, x.Node, transfer.ModeLeft); err != nil {
			return fmt.Errorf("merge a copy that was not handed over into that of %s: %w", x.Node, err)
		}
	}
	cl.Log.Warn("copy that was not handed over merged into the current replicas", "service", svc.Name, "partition", p)
	return nil
}

// pushLeftover sends the records of a slot that has left this node, and returns how many they were.
func (cl *cleaner) pushLeftover(ctx context.Context, svc *service.Service, p ring.Partition, to ring.NodeID, mode transfer.Mode) (int64, error) {
	v := cl.slots.OpenLeftover(svc, p)
	if v == nil {
		return 0, errors.New("the slot is this node's again")
	}
	d := transfer.NewJob(cl.Env, journal.Session{Step: ring.Step{Kind: transfer.KindClean, Partition: p, From: cl.Node, To: to}}, "begun")
	err := transfer.Push(ctx, cl.slots, d, v, mode)
	return d.Records.Load(), err
}

// dropLeftover drops the file of a slot that ring r gives to others, who have
// confirmed that they serve it.
func (cl *cleaner) dropLeftover(svc *service.Service, r *ring.Ring, p ring.Partition) error {
	cl.slots.Ownership.Lock()
	defer cl.slots.Ownership.Unlock()
	if cl.slots.Ring().Gen(p) != r.Gen(p) {
		return errors.New("the ring has changed meanwhile") // the slot may be this node's again
	}
	if err := cl.Journal.PinEpoch(r.Epoch); err != nil {
		return err
	}
	return cl.slots.Drop(svc, p)
}

// deleteNotes deletes the notes of p's decided sessions. It fails if leftover files remain. An
// undecided session schedules its own cleanup later.
func (cl *cleaner) deleteNotes(p ring.Partition) error {
	cl.pending.Delete(p) // before the notes are read: a session decided from here on gets another job
	notes, err := cl.decidedNotes(p)
	if err != nil {
		return err
	}
	switch left, decided := cl.slots.Leftovers(p); {
	case !decided:
		return nil
	case len(left) > 0:
		return errors.New("another transfer has left a copy here")
	}
	if len(notes) > 0 {
		err = cl.slots.PinRing()
	}
	for _, id := range notes {
		if err == nil {
			err = cl.Journal.DeleteSession(id)
		}
	}
	if err != nil {
		return fmt.Errorf("delete the notes of transfers: %w", err)
	}
	return nil
}

// decidedNotes lists the ended sessions of p whose source was this node.
func (cl *cleaner) decidedNotes(p ring.Partition) (ids []string, err error) {
	notes, err := cl.Journal.Sessions()
	if err != nil {
		return nil, err
	}
	for i := range notes {
		s := &notes[i].Session
		if notes[i].State != journal.NoteProposed || s.Partition != p {
			continue
		}
		if _, over := cl.slots.Outcome(s); over && !cl.keepsIdle(&notes[i]) {
			ids = append(ids, s.ID)
		}
	}
	return ids, nil
}

// keepsIdle reports whether n's session left a file of an idle service here.
func (cl *cleaner) keepsIdle(n *journal.SessionNote) bool {
	for name := range n.Digests {
		if cl.IsIdle(name) && cl.Journal.HasFile(service.Bare(name, 0).File(n.Session.Partition)) {
			return true
		}
	}
	return false
}
