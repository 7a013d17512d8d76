package repair

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// rebuilder replaces damaged slot files with the records of the other replicas.
type rebuilder struct {
	*env.Env
	Needs
	backfill    *backfill
	antiEntropy *antiEntropy
	resumed     chan struct{} // closed when all losses of the start are known, any of which may hold the folder

	mu      sync.Mutex // held to change a slot's stage; taken before the slot table's lock
	running map[service.VnodeID]*rebuild

	repairNo        atomic.Uint64 // makes driver keys unique
	rebuilt, failed atomic.Int64
}

// rebuild is the job that rebuilds one slot. Its stage is in the slot's state:
//
//	found ─losses permits it→ aside ─file quarantined→ filled ─all replicas merged→ serving
//
// From aside on it is journaled, and the slot is catching up.
type rebuild struct {
	svc    *service.Service
	id     service.VnodeID
	name   string // of the slot's file
	reason string
	since  time.Time

	aside   *storage.Quarantined // nil if an earlier run quarantined the file
	settled time.Time            // when writes that the old file acknowledged have reached the others
	fill    *fill                // nil until copying starts

	// rebuilder.mu guards these.
	still func() bool // of the latest report of damage
	again bool        // the new file is damaged too
}

// begin starts rebuilding a slot, unless that is under way.
func (rb *rebuilder) begin(svc *service.Service, id service.VnodeID, r env.Report) {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	switch x, stage := rb.running[id], rb.Slots.State(id).Stage; {
	case x == nil:
		x = &rebuild{svc: svc, id: id, name: r.Name, reason: r.Err.Error(), since: rb.Now(), still: r.Still}
		rb.running[id] = x
		rb.backfill.losses.begin(id)
		rb.setStage(x, slot.Damaged)
		rb.start(x)
	case stage == slot.Filling, stage == slot.Salvaged:
		x.still = r.Still
		x.again = true
	}
}

// Resume restores the rebuilds of an earlier run and deletes quarantined files that are no
// longer needed. It is called before the first ring is installed.
func (rb *rebuilder) Resume() error {
	if rb.Disk == nil {
		return nil
	}
	notes, err := loadRepairs(rb.Journal)
	if err != nil {
		return err
	}
	asides, err := rb.Disk.ListQuarantined()
	if err != nil {
		return err
	}
	for _, name := range asides {
		_, noted := notes[name]
		svc, id, ok := rb.VnodeOfFile(name)
		if ok && id.Fallback != "" { // hints, whose delivery salvages them
			if err := rb.ReopenHints(svc, id.Partition, id.Fallback); err != nil {
				return err
			}
			continue
		}
		if noted {
			continue
		}
		if err := rb.Disk.RemoveQuarantined(name); err != nil {
			return fmt.Errorf("remove a quarantined file: %w", err)
		}
	}
	for name, n := range notes {
		svc, id, ok := rb.VnodeOfFile(name)
		if !ok {
			continue // of a service that is not registered in this run
		}
		x := &rebuild{svc: svc, id: id, name: name, reason: n.Reason, since: n.Since, still: func() bool { return true }}
		rb.running[id] = x
		rb.backfill.losses.begin(id)
		rb.setFlawed(id, n.Flawed)
		rb.setStage(x, n.Stage)
		rb.Faults.Add(env.Fault{
			Service: svc.Name, Partition: id.Partition, File: name, State: env.FaultRebuilding, Reason: n.Reason, Since: n.Since,
		}, x.still)
	}
	rb.reportAtStart()
	return nil
}

// startResumed starts the rebuilds that Resume has found. It returns when their slots know of their loss, so that none of
// them votes as if it had its records.
func (rb *rebuilder) startResumed() {
	defer close(rb.resumed)
	rb.mu.Lock()
	for _, x := range rb.running {
		rb.start(x)
	}
	rb.mu.Unlock()
	for _, r := range rb.Faults.Take() {
		rb.handle(r)
	}
}

// setStage sets the stage of x's slot.
func (rb *rebuilder) setStage(x *rebuild, to slot.Stage) {
	rb.Slots.Update(x.id, func(s *slot.State) { s.Stage = to })
}

func (rb *rebuilder) setFlawed(id service.VnodeID, to bool) {
	rb.Slots.Update(id, func(s *slot.State) { s.Flawed = to })
}

// damage returns the fields of x that reports change.
func (rb *rebuilder) damage(x *rebuild) (still func() bool, again bool) {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	return x.still, x.again
}

func (rb *rebuilder) start(x *rebuild) {
	key := fmt.Sprintf("repair-%d-%d-%d", x.id.Service, x.id.Partition, rb.repairNo.Add(1))
	step := ring.Step{Kind: transfer.KindRepair, Partition: x.id.Partition, To: rb.Node}
	rb.Jobs.Start(key, journal.Session{Step: step}, func(ctx context.Context, d *transfer.Job) {
		<-rb.resumed
		for wait := (system.Backoff{First: 50 * time.Millisecond, Limit: 2 * time.Second}); ; {
			done, err := rb.attempt(ctx, d, x)
			if done || ctx.Err() != nil {
				return
			}
			if err != nil {
				rb.failed.Add(1)
				rb.Log.Info("slot not rebuilt yet", "service", x.svc.Name, "partition", x.id.Partition, "err", err)
			}
			d.Enter("waiting")
			if !wait.Sleep(ctx) {
				return
			}
		}
	})
}

// attempt goes as far as it can; done when there is nothing more to do.
func (rb *rebuilder) attempt(ctx context.Context, d *transfer.Job, x *rebuild) (done bool, err error) {
	r := rb.Slots.Ring()
	switch {
	case r.Epoch == 0:
		return false, errors.New("no ring is in force yet")
	case !x.svc.PlacedOn(r, x.id.Partition, rb.Node):
		return rb.finish(x, true)
	}
	stage := rb.Slots.State(x.id).Stage
	still, again := rb.damage(x)
	if stage == slot.Damaged && !still() {
		return rb.finish(x, false) // the file has been replaced meanwhile
	}
	// Without a permit the slot keeps what it has: its undamaged records may be all that is left. Once its file is aside, it
	// goes on as far as the fill, since the other replicas may be waiting for what it salvages.
	d.Enter("confirm")
	refused := rb.backfill.losses.permit(ctx, x.id)
	if refused != nil && stage == slot.Damaged {
		return false, refused
	}
	if stage == slot.Damaged || stage == slot.Aside || again {
		d.Enter("quarantine")
		if gone, err := rb.quarantine(x); gone || err != nil {
			return false, err
		}
	}
	d.Enter("salvage")
	if err := rb.salvage(x, d); err != nil {
		return false, err
	}
	if refused != nil {
		return false, refused
	}
	d.Enter("fill")
	if err := rb.refill(ctx, d, x); err != nil {
		return false, err
	}
	if err := rb.Failpoint(wire.RepairWhole); err != nil {
		return false, err
	}
	if _, again := rb.damage(x); again {
		return false, fmt.Errorf("the new file is damaged too: %w", storage.ErrCorrupt)
	}
	return rb.finish(x, false)
}

// refill fills the slot from all other replicas, enough of which must be complete.
func (rb *rebuilder) refill(ctx context.Context, d *transfer.Job, x *rebuild) error {
	if x.fill == nil {
		x.fill = rb.backfill.newFill(x.svc, x.id.Partition, mergeIncomplete)
		x.fill.settled = x.settled
	}
	if err := x.fill.run(ctx, d, x.svc.Members(rb.Slots.Ring(), x.id.Partition)); err != nil {
		return err
	}
	if !rb.backfill.losses.suffice(x.id, x.fill.held) {
		x.fill = nil
		return errTooFewReplicas
	}
	return nil
}

// finish ends the rebuild of a slot that is complete again, or is gone from this node.
func (rb *rebuilder) finish(x *rebuild, gone bool) (done bool, err error) {
	rb.Slots.Ownership.Lock()
	defer rb.Slots.Ownership.Unlock()
	r := rb.Slots.Ring()
	if isGone := !x.svc.PlacedOn(r, x.id.Partition, rb.Node); isGone != gone {
		return false, errors.New("the ring has changed meanwhile")
	}
	stage := rb.Slots.State(x.id).Stage
	if stage != slot.Damaged {
		if gone {
			if err := rb.Journal.PinEpoch(r.Epoch); err != nil {
				return false, err
			}
		}
		if err := errors.Join(deleteRepair(rb.Journal, x.name), rb.Failpoint(wire.RepairEnded)); err != nil {
			return false, err
		}
	}
	rb.mu.Lock()
	delete(rb.running, x.id)
	rb.backfill.losses.end(x.id)
	rb.setFlawed(x.id, false)
	rb.setStage(x, slot.Intact)
	rb.mu.Unlock()
	rb.Faults.Clear(x.name)
	rb.Slots.RefreshGate(x.svc, x.id.Partition)
	if stage == slot.Damaged {
		return true, nil
	}
	if err := rb.Disk.RemoveQuarantined(x.name); err != nil { // the next start tries again
		rb.Log.Warn("quarantined file not removed", "service", x.svc.Name, "partition", x.id.Partition, "err", err)
	}
	if !gone {
		rb.Log.Warn("slot rebuilt", "service", x.svc.Name, "partition", x.id.Partition, "elapsed", rb.Now().Sub(x.since))
		rb.rebuilt.Add(1)
	}
	return true, nil
}
