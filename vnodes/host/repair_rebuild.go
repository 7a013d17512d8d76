package host

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// rebuilder replaces damaged slot files with the records of the other replicas.
type rebuilder struct {
	*env
	slots       *slotTable
	drivers     *drivers
	confirmer   *confirmer
	backfill    *backfill
	antiEntropy *antiEntropy

	repairNo        atomic.Uint64 // makes driver keys unique
	rebuilt, failed atomic.Int64
}

// rebuild is the job that rebuilds one slot. Its stage is in the slot's record:
//
//	found ─another replica serves→ aside ─file quarantined→ filled ─all replicas copied→ serving
//
// From aside on it is journaled, and the slot is catching up.
type rebuild struct {
	svc    *service
	id     vnodeID
	name   string // of the slot's file
	reason string
	since  time.Time

	aside   *storage.Quarantined // nil if an earlier run quarantined the file
	settled time.Time            // when writes that the old file acknowledged have reached the others
	fill    *fill                // nil until copying starts
}

// errNoReplica says that a slot cannot be rebuilt for now.
var errNoReplica = errors.New("no other replica serves the partition")

// begin starts rebuilding a slot, unless that is under way.
func (rb *rebuilder) begin(svc *service, id vnodeID, r report) {
	isNew := false
	rb.slots.update(id, func(s *slot) {
		if isNew = s.damage == nil; isNew || s.stage == repairFilled {
			s.damage, s.again = &r, !isNew
		}
	})
	if isNew {
		rb.start(&rebuild{svc: svc, id: id, name: r.name, reason: r.err.Error(), since: rb.now()})
	}
}

// resume restores the rebuilds of an earlier run and deletes quarantined files that are no
// longer needed. It is called before the first ring is installed.
func (rb *rebuilder) resume() ([]*rebuild, error) {
	notes, err := rb.journal.repairs()
	if err != nil {
		return nil, err
	}
	asides, err := rb.disk.ListQuarantined()
	if err != nil {
		return nil, err
	}
	for _, name := range asides {
		if _, noted := notes[name]; noted {
			continue
		}
		if err := rb.disk.RemoveQuarantined(name); err != nil {
			return nil, fmt.Errorf("remove a quarantined file: %w", err)
		}
	}
	var all []*rebuild
	for name, n := range notes {
		svc, id, ok := rb.vnodeOfFile(name)
		if !ok {
			continue // of a service that is not registered in this run
		}
		x := &rebuild{svc: svc, id: id, name: name, reason: n.Reason, since: n.Since}
		damage := &report{name: name, still: func() bool { return true }}
		rb.slots.update(id, func(s *slot) { s.damage, s.stage = damage, n.Stage })
		rb.faults.add(Fault{
			Service: svc.Name, Partition: id.partition, File: name, State: FaultRebuilding, Reason: n.Reason, Since: n.Since,
		}, damage.still)
		all = append(all, x)
	}
	return all, nil
}

func (rb *rebuilder) start(x *rebuild) {
	key := fmt.Sprintf("repair-%d-%d-%d", x.id.service, x.id.partition, rb.repairNo.Add(1))
	step := ring.Step{Kind: kindRepair, Partition: x.id.partition, To: rb.node}
	rb.drivers.start(key, Session{Step: step}, func(ctx context.Context, d *driver) {
		for wait := newBackoff(50*time.Millisecond, 2*time.Second); ; {
			done, err := rb.attempt(ctx, d, x)
			if done || ctx.Err() != nil {
				return
			}
			if err != nil {
				rb.failed.Add(1)
				rb.log.Info("slot not rebuilt yet", "service", x.svc.Name, "partition", x.id.partition, "err", err)
			}
			d.enter("waiting")
			if !wait.sleep(ctx) {
				return
			}
		}
	})
}

// attempt goes as far as it can; done when there is nothing more to do.
func (rb *rebuilder) attempt(ctx context.Context, d *driver, x *rebuild) (done bool, err error) {
	r := rb.slots.ring()
	switch {
	case r.Epoch == 0:
		return false, errors.New("no ring is in force yet")
	case !x.svc.placedOn(r, x.id.partition, rb.node):
		return rb.finish(x, true)
	}
	s := rb.slots.state(x.id)
	if s.stage == repairFound {
		if !s.damage.still() {
			return rb.finish(x, false) // the file has been replaced meanwhile
		}
		d.enter("confirm")
		if err := rb.othersServe(ctx, r, x); err != nil {
			return false, err
		}
	}
	if s.stage != repairFilled || s.again {
		d.enter("quarantine")
		if gone, err := rb.quarantine(x); gone || err != nil {
			return false, err
		}
	}
	d.enter("salvage")
	if err := rb.salvage(x, d); err != nil {
		return false, err
	}
	d.enter("settle")
	if !pause(ctx, time.Until(x.settled)) {
		return false, ctx.Err()
	}
	d.enter("fill")
	if err := rb.refill(ctx, d, x); err != nil {
		return false, err
	}
	if err := rb.failpoint(wire.RepairWhole); err != nil {
		return false, err
	}
	if rb.slots.state(x.id).again {
		return false, fmt.Errorf("the new file is damaged too: %w", storage.ErrCorrupt)
	}
	return rb.finish(x, false)
}

// othersServe reports nil if at least one other replica serves the partition, with
// a file that it can open and that is not known to be damaged. Else the slot keeps
// what it has: its undamaged records may be all that is left.
func (rb *rebuilder) othersServe(ctx context.Context, r *ring.Ring, x *rebuild) error {
	err := errNoReplica
	for _, y := range r.Replicas(x.id.partition, x.svc.replicas(r)) {
		if y.Node == rb.node || y.CatchingUp || !rb.cfg.Up(y.Node) {
			continue
		}
		no := rb.confirmer.ask(ctx, x.svc, r, x.id.partition, y.Node)
		if no == nil {
			return nil
		}
		err = fmt.Errorf("%w: %s: %w", errNoReplica, y.Node, no)
	}
	return err
}

// refill copies all other replicas, at least one of which must be complete.
func (rb *rebuilder) refill(ctx context.Context, d *driver, x *rebuild) error {
	r := rb.slots.ring()
	p := x.id.partition
	if _, werr := rb.slots.open(x.svc, p, 0); werr != nil {
		return werr
	}
	if x.fill == nil {
		x.fill = &fill{services: []*service{x.svc}, incomplete: copyIncomplete, copied: make(map[ring.NodeID]bool)}
	}
	if err := rb.backfill.copyFrom(ctx, d, x.fill, r.Replicas(p, x.svc.replicas(r))); err != nil {
		return err
	}
	if !x.fill.whole {
		x.fill = nil
		return fmt.Errorf("%w: all that have answered are incomplete themselves", errNoReplica)
	}
	return nil
}

// finish ends the rebuild of a slot that is complete again, or is gone from this node.
func (rb *rebuilder) finish(x *rebuild, gone bool) (done bool, err error) {
	rb.slots.ownership.Lock()
	defer rb.slots.ownership.Unlock()
	r := rb.slots.ring()
	if isGone := !x.svc.placedOn(r, x.id.partition, rb.node); isGone != gone {
		return false, errors.New("the ring has changed meanwhile")
	}
	stage := rb.slots.state(x.id).stage
	if stage != repairFound {
		if gone {
			if err := rb.journal.PinEpoch(r.Epoch); err != nil {
				return false, err
			}
		}
		if err := errors.Join(rb.journal.deleteRepair(x.name), rb.failpoint(wire.RepairEnded)); err != nil {
			return false, err
		}
	}
	rb.slots.update(x.id, func(s *slot) { s.damage, s.stage, s.again, s.salvaged = nil, repairFound, false, false })
	rb.faults.clear(x.name)
	rb.slots.refreshGate(x.svc, x.id.partition)
	if stage == repairFound {
		return true, nil
	}
	if err := rb.disk.RemoveQuarantined(x.name); err != nil { // the next start tries again
		rb.log.Warn("quarantined file not removed", "service", x.svc.Name, "partition", x.id.partition, "err", err)
	}
	if !gone {
		rb.log.Warn("slot rebuilt", "service", x.svc.Name, "partition", x.id.partition, "elapsed", rb.now().Sub(x.since))
		rb.rebuilt.Add(1)
	}
	return true, nil
}
