package host

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// quarantine moves a slot's damaged file aside, and lets the now empty slot take effects. It
// can be repeated after a crash at any step.
func (rb *rebuilder) quarantine(x *rebuild) (gone bool, err error) {
	rb.slots.ownership.Lock() // the slot does not change hands meanwhile
	defer rb.slots.ownership.Unlock()
	r := rb.slots.ring()
	if !x.svc.placedOn(r, x.id.partition, rb.node) || rb.ctx.Err() != nil {
		return true, nil // the next round sees it
	}
	if s := rb.slots.state(x.id); (s.stage == repairFound || s.again) && !s.damage.still() {
		rb.slots.update(x.id, func(s *slot) { s.again = false })
		return true, nil
	}
	v, err := rb.slots.detach(x.svc, x.id.partition)
	if err != nil {
		return false, err
	}
	if v != nil {
		v.stop()
		v.store.retire()
	}
	if err := rb.slots.workers.groups.store.replace(x.svc, x.id.partition, lostState()); err != nil {
		return false, err
	}
	if err := errors.Join(rb.journalStage(x, repairAside), rb.failpoint(wire.RepairNoted)); err != nil {
		return false, err
	}
	a, err := rb.disk.Quarantine(x.name)
	if err := errors.Join(err, rb.failpoint(wire.RepairAside)); err != nil {
		return false, err
	}
	if err := errors.Join(rb.dropStaged(x), rb.journal.UnmarkFile(x.name), rb.failpoint(wire.RepairUnmarked)); err != nil {
		return false, err
	}
	if err := errors.Join(rb.journalStage(x, repairFilled), rb.failpoint(wire.RepairFilling)); err != nil {
		return false, err
	}
	rb.faults.set(x.name, FaultRebuilding)
	rb.log.Warn("damaged file quarantined; the slot is rebuilt from the other replicas",
		"service", x.svc.Name, "partition", x.id.partition, "file", x.name)
	x.aside, x.fill = a, nil
	// What the old file has acknowledged may be on its way to the others still.
	x.settled = time.Now().Add(rb.cfg.SettleTime)
	rb.slots.update(x.id, func(s *slot) { s.stage, s.again, s.salvaged, s.lost = repairFilled, false, false, "" })
	return false, nil
}

func (rb *rebuilder) journalStage(x *rebuild, s repairStage) error {
	if err := rb.journal.putRepair(x.name, repairNote{Stage: s, Reason: x.reason, Since: x.since}); err != nil {
		return fmt.Errorf("note that a slot is rebuilt: %w", err)
	}
	return nil
}

// dropStaged deletes staging files that failed to become the slot's, so that a restart does
// not put them in place of the rebuilt file.
func (rb *rebuilder) dropStaged(x *rebuild) error {
	notes, err := rb.journal.Sessions()
	if err != nil {
		return err
	}
	for _, n := range notes {
		if n.State != noteReady || n.Session.Partition != x.id.partition || !n.moves(x.svc.Name) {
			continue
		}
		if delete(n.Digests, x.svc.Name); len(n.Digests) > 0 {
			err = rb.journal.PutSession(n)
		} else {
			err = rb.journal.DeleteSession(n.Session.ID)
		}
		if err == nil {
			err = rb.storage.Remove(stagingFile(x.svc, x.id.partition, n.Session.ID))
		}
		if err != nil {
			return fmt.Errorf("forget what came with session %s: %w", n.Session.ID, err)
		}
	}
	return nil
}

// salvage merges what can still be read of the damaged file into the new one. What
// cannot be read comes from the others.
func (rb *rebuilder) salvage(x *rebuild, d *driver) error {
	if rb.slots.state(x.id).salvaged {
		return nil
	}
	a := x.aside
	if a == nil { // of an earlier run
		a = rb.disk.FindQuarantined(x.name)
	}
	var refused error
	err := rb.disk.Salvage(a, func(writes []storage.Write) error {
		for i := range writes {
			rb.clock.ObserveTrusted(writes[i].Record.Stamp.Time)
		}
		v, werr := rb.slots.open(x.svc, x.id.partition, 0)
		if werr != nil {
			refused = werr
			return werr
		}
		if refused = v.mergeWait(writes); refused == nil {
			d.moved(writes)
		}
		return refused
	})
	switch {
	case refused != nil:
		return fmt.Errorf("salvage: %w", refused)
	case err != nil:
		rb.log.Warn("damaged file not read to its end", "service", x.svc.Name, "partition", x.id.partition, "err", err)
	}
	rb.slots.update(x.id, func(s *slot) { s.salvaged = true })
	return errors.Join(rb.disk.ReleaseLog(a), rb.failpoint(wire.RepairSalvaged))
}
