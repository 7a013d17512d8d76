package repair

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// quarantine moves a slot's damaged file aside, and lets the now empty slot take effects. It
// can be repeated after a crash at any step.
func (rb *rebuilder) quarantine(x *rebuild) (gone bool, err error) {
	rb.Slots.Ownership.Lock() // the slot does not change hands meanwhile
	defer rb.Slots.Ownership.Unlock()
	r := rb.Slots.Ring()
	if !x.svc.PlacedOn(r, x.id.Partition, rb.Node) || rb.Ctx.Err() != nil {
		return true, nil // the next round sees it
	}
	if still, again := rb.damage(x); (again || rb.Slots.State(x.id).Stage == slot.Damaged) && !still() {
		rb.mu.Lock()
		defer rb.mu.Unlock()
		x.again = false
		return true, nil
	}
	if err := rb.Slots.Retire(x.svc, x.id.Partition); err != nil {
		return false, err
	}
	if err := errors.Join(rb.journalStage(x, slot.Aside), rb.Failpoint(wire.RepairNoted)); err != nil {
		return false, err
	}
	a, err := rb.Disk.Quarantine(x.name)
	if err := errors.Join(err, rb.Failpoint(wire.RepairAside)); err != nil {
		return false, err
	}
	if err := errors.Join(rb.Staging.DropStaged(x.svc, x.id.Partition), rb.Journal.UnmarkFile(x.name), rb.Failpoint(wire.RepairUnmarked)); err != nil {
		return false, err
	}
	if err := errors.Join(rb.journalStage(x, slot.Filling), rb.Failpoint(wire.RepairFilling)); err != nil {
		return false, err
	}
	rb.Faults.Set(x.name, env.FaultRebuilding)
	rb.Log.Warn("damaged file quarantined; the slot is rebuilt from the other replicas",
		"service", x.svc.Name, "partition", x.id.Partition, "file", x.name)
	x.aside, x.fill = a, nil
	// What the old file has acknowledged may be on its way to the others still.
	x.settled = time.Now().Add(rb.Config.SettleTime)
	rb.mu.Lock()
	defer rb.mu.Unlock()
	x.again = false
	rb.Slots.Update(x.id, func(s *slot.State) { s.Stage, s.Lost = slot.Filling, "" })
	return false, nil
}

func (rb *rebuilder) journalStage(x *rebuild, s slot.Stage) error {
	if err := putRepair(rb.Journal, x.name, repairNote{Stage: s, Reason: x.reason, Since: x.since}); err != nil {
		return fmt.Errorf("note that a slot is rebuilt: %w", err)
	}
	return nil
}

// salvage merges what can still be read of the damaged file into the new one. What
// cannot be read comes from the others.
func (rb *rebuilder) salvage(x *rebuild, d *transfer.Job) error {
	if rb.Slots.State(x.id).Stage == slot.Salvaged {
		return nil
	}
	a := x.aside
	if a == nil { // of an earlier run
		a = rb.Disk.FindQuarantined(x.name)
	}
	var refused error
	err := rb.Disk.Salvage(a, func(writes []storage.Write) error {
		v, werr := rb.Slots.Open(x.svc, x.id.Partition, 0)
		if werr != nil {
			refused = werr
			return werr
		}
		if refused = mergeTrusted(rb.Env, v, slot.FromHints, writes); refused == nil {
			d.Moved(writes)
		}
		return refused
	})
	switch {
	case refused != nil:
		return fmt.Errorf("salvage: %w", refused)
	case err != nil:
		rb.Log.Warn("damaged file not read to its end", "service", x.svc.Name, "partition", x.id.Partition, "err", err)
	}
	rb.setStage(x, slot.Salvaged)
	return errors.Join(rb.Disk.ReleaseLog(a), rb.Failpoint(wire.RepairSalvaged))
}

// repairNote is the journal's record of a rebuild.
type repairNote struct {
	Stage  slot.Stage `json:"stage"`
	Reason string     `json:"reason"`
	Since  time.Time  `json:"since"`
}

// putRepair writes n down for the slot with the file name, in place of an earlier note.
func putRepair(j *journal.Journal, name string, n repairNote) error {
	b, err := json.Marshal(n)
	if err != nil {
		return fmt.Errorf("note of the rebuilding of %s: %w", name, err)
	}
	return j.Set(journal.RepairPrefix+name, b)
}

// deleteRepair forgets the note for name; it is no error if there is none.
func deleteRepair(j *journal.Journal, name string) error {
	return j.Set(journal.RepairPrefix+name, nil)
}

// loadRepairs reads all notes, by the name of the slot's file.
func loadRepairs(j *journal.Journal) (map[string]repairNote, error) {
	all := make(map[string]repairNote)
	var errs []error
	for _, name := range j.Keys(journal.RepairPrefix) {
		b, _ := j.Get(journal.RepairPrefix + name)
		var n repairNote
		if err := json.Unmarshal(b, &n); err != nil {
			errs = append(errs, fmt.Errorf("note of the rebuilding of %s: %w: %w", name, storage.ErrCorrupt, err))
		}
		all[name] = n
	}
	return all, errors.Join(errs...)
}
