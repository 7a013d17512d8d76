package repair

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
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

// handle records a fault, and starts a rebuild if it is in a slot with other replicas.
func (rb *rebuilder) handle(r env.Report) {
	if !r.Still() {
		return // it has been replaced meanwhile
	}
	svc, id, ok := rb.VnodeOfFile(r.Name)
	if !ok {
		rb.Log.Error("stored data is corrupt", "file", r.Name, "err", r.Err)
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
	if id.Fallback == "" && svc.Replicas(rb.Rings.Ring()) > 1 {
		rb.begin(svc, id, r)
	}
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
