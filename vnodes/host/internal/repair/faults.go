package repair

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// ListFaults returns the files that are damaged or being rebuilt, by name.
func (rb *rebuilder) ListFaults() []env.Fault {
	pending := rb.Faults.Pending() // first: a report handled meanwhile is among the known
	known := rb.Faults.All()
	all := make([]env.Fault, 0, len(known))
	for _, x := range known {
		if x.State == env.FaultCorrupt && !x.Still() { // dropped since, with its partition or when its hints went
			rb.Faults.Clear(x.File)
			continue
		}
		all = append(all, x.Fault)
	}
	for _, r := range pending {
		svc, id, ok := rb.VnodeOfFile(r.Name)
		if !ok || slices.ContainsFunc(all, func(x env.Fault) bool { return x.File == r.Name }) || !r.Still() {
			continue
		}
		all = append(all, env.Fault{
			Service: svc.Name, Partition: id.Partition, For: id.Fallback, File: r.Name, State: env.FaultCorrupt,
			Reason: r.Err.Error(), Since: rb.Now(),
		})
	}
	slices.SortFunc(all, func(a, b env.Fault) int { return cmp.Compare(a.File, b.File) })
	return all
}

// reportAtStart reports stores with damaged log entries, and slot files that are missing.
func (rb *rebuilder) reportAtStart() {
	for name, err := range rb.Disk.Corrupt() {
		rb.Faults.Report(env.Report{Name: name, Err: err, Still: func() bool { return rb.Disk.Corrupt()[name] != nil }})
	}
	for _, name := range rb.Journal.Files() {
		if rb.Disk.Has(name) {
			continue
		}
		rb.Faults.Report(env.Report{
			Name: name, Err: fmt.Errorf("%w: %s: its file is gone", storage.ErrCorrupt, name),
			Still: func() bool { return rb.Journal.HasFile(name) && !rb.Disk.Has(name) },
		})
	}
}

// run handles reported faults, until Close.
func (rb *rebuilder) run() {
	for {
		for met := rb.Faults.Take(); len(met) > 0; met = rb.Faults.Take() {
			for _, r := range met {
				rb.handle(r)
			}
		}
		select {
		case <-rb.Faults.Wake:
		case <-rb.Ctx.Done():
			return
		}
	}
}

// handle records a fault, and starts a rebuild if it is in a slot.
func (rb *rebuilder) handle(r env.Report) {
	if !r.Still() {
		return // it has been replaced meanwhile
	}
	svc, id, ok := rb.VnodeOfFile(r.Name)
	if !ok {
		rb.Log.Error("stored data is corrupt", "file", r.Name, "err", r.Err)
		rb.listIfIdle(r)
		return
	}
	isNew := rb.Faults.Add(env.Fault{
		Service: svc.Name, Partition: id.Partition, For: id.Fallback, File: r.Name, State: env.FaultCorrupt,
		Reason: r.Err.Error(), Since: rb.Now(),
	}, r.Still)
	if isNew {
		rb.Log.Error("stored data is corrupt", "service", svc.Name, "partition", id.Partition, "file", r.Name, "err", r.Err)
	}
	if isNew && id.Fallback != "" {
		rb.antiEntropy.Suspect(id.Partition) // its owner has missed what was kept here
	}
	if id.Fallback != "" {
		return
	}
	switch {
	case errors.Is(r.Err, datadir.ErrSwapped):
		rb.setFlawed(id, false)
	case isNew:
		rb.setFlawed(id, rb.opensComplete(svc, id.Partition))
	}
	rb.begin(svc, id, r)
}

// listIfIdle shows a fault in a file of an idle service in the status. Nothing rebuilds that file until the service runs
// again, and the commit log may be kept for it all that time.
func (rb *rebuilder) listIfIdle(r env.Report) {
	name, _, _ := strings.Cut(r.Name, "/")
	var p ring.Partition
	_, err := fmt.Sscanf(path.Base(r.Name), "p%04d", &p)
	if err == nil && rb.IsIdle(name) {
		rb.Faults.Add(env.Fault{Service: name, Partition: p, File: r.Name, State: env.FaultCorrupt, Reason: r.Err.Error(), Since: rb.Now()}, r.Still)
	}
}

// opensComplete reports whether a slot's file opens, and had all records before it was damaged.
func (rb *rebuilder) opensComplete(svc *service.Service, p ring.Partition) bool {
	v, err := rb.Slots.Open(svc, p, 0)
	return err == nil && v.Check() == nil && transfer.HoldingOf(rb.Slots, v) == transfer.HoldsAll
}

// FaultCounts are what has been done about damage since the manager was opened.
type FaultCounts struct {
	Scrubbed      int64 // records read by the scrub
	ScrubbedBytes int64 // of files and log
	Passes        int64 // of the scrub
	Found         int64 // files found damaged
	Rebuilding    int64 // slots that are being rebuilt now
	Quarantined   int64 // quarantined files
	Rebuilt       int64 // slots that were rebuilt
	Failed        int64 // failed attempts to rebuild a slot
}

// FaultCounts counts damage and what was done about it.
func (rb *rebuilder) FaultCounts() FaultCounts {
	c := FaultCounts{Found: rb.Faults.Found.Load(), Rebuilt: rb.rebuilt.Load(), Failed: rb.failed.Load()}
	if rb.Disk != nil {
		c.Scrubbed, c.ScrubbedBytes, c.Passes = rb.Disk.Scrubbed()
	}
	c.Rebuilding = int64(len(rb.Slots.Matching(func(s slot.State) bool { return s.Stage.Rebuilding() })))
	c.Quarantined = c.Rebuilding
	return c
}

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
	x.aside = a
	x.fill = nil
	// What the old file has acknowledged may be on its way to the others still.
	x.settled = time.Now().Add(rb.Config.SettleTime)
	rb.mu.Lock()
	defer rb.mu.Unlock()
	x.again = false
	rb.Slots.Update(x.id, func(s *slot.State) {
		s.Stage = slot.Filling
		s.Lost = ""
	})
	return false, nil
}

func (rb *rebuilder) journalStage(x *rebuild, s slot.Stage) error {
	if err := putRepair(rb.Journal, x.name, repairNote{Stage: s, Reason: x.reason, Since: x.since, Flawed: rb.Slots.State(x.id).Flawed}); err != nil {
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
	if a.IsForeign(rb.Identity(x.svc, x.id.Partition, "")) {
		rb.setStage(x, slot.Salvaged)
		return rb.Disk.ReleaseLog(a)
	}
	var refused error
	err := rb.Disk.Salvage(a, func(writes []storage.Write) error {
		v, werr := rb.Slots.Open(x.svc, x.id.Partition, 0)
		if werr != nil {
			refused = werr
			return werr
		}
		refused = mergeTrusted(rb.Env, v, slot.FromHints, writes)
		if refused == nil {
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
	Flawed bool       `json:"flawed,omitempty"` // as in slot.State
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
