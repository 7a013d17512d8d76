package host

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// FaultState says what is done about a fault.
type FaultState string

// A corrupt file stays in place, because no replica can rebuild it yet. A rebuilding one is
// quarantined, and its slot answers nothing until the new file has the other replicas'
// records.
const (
	FaultCorrupt    FaultState = "corrupt"
	FaultRebuilding FaultState = "rebuilding"
)

// Fault is a file of this node that is not as it was written.
type Fault struct {
	Service   string         `json:"service"`
	Partition ring.Partition `json:"partition"`
	For       ring.NodeID    `json:"for,omitempty"` // a hint store's: the node whose slot it stands in for
	File      string         `json:"file"`
	State     FaultState     `json:"state"`
	Reason    string         `json:"reason"` // says where: key or page
	Since     time.Time      `json:"since"`
}

// faults lists the damaged files and queues new reports for the rebuilder.
type faults struct {
	found atomic.Int64

	wake chan struct{} // signals that queue is not empty

	mu    sync.Mutex // held for map operations only; those who report may hold any other lock
	known map[string]*knownFault
	queue []report
	met   []report // taken from queue and being handled
}

// knownFault is a fault, and whether its file is still there.
type knownFault struct {
	Fault
	still func() bool // takes other locks: do not call it with faults.mu held
}

// report is damage that a read or the scrub has found.
type report struct {
	name  string      // of the file
	still func() bool // false once the file was replaced or dropped
	err   error
}

func newFaults() *faults {
	return &faults{wake: make(chan struct{}, 1), known: make(map[string]*knownFault)}
}

// report queues r, unless a report of its file is queued already. It does not block.
func (f *faults) report(r report) {
	f.mu.Lock()
	if !slices.ContainsFunc(f.queue, func(q report) bool { return q.name == r.name }) {
		f.queue = append(f.queue, r)
	}
	f.mu.Unlock()
	wake(f.wake)
}

// reporter returns the function by which a store reports damage. The report holds as long
// as the current vnode uses that store.
func (f *faults) reporter(current func() *vnode) func(*slotStore, error) {
	return func(st *slotStore, err error) {
		f.report(report{name: st.name, err: err, still: func() bool {
			v := current()
			return v != nil && v.store == st
		}})
	}
}

// take empties the queue. The reports taken before count as handled from now on.
func (f *faults) take() []report {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.met, f.queue = f.queue, nil
	return f.met
}

// pending lists the reports that are not handled yet.
func (f *faults) pending() []report {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Concat(f.met, f.queue)
}

// add notes a fault, and reports whether it was unknown.
func (f *faults) add(x Fault, still func() bool) (isNew bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if have := f.known[x.File]; have != nil {
		return false
	}
	f.known[x.File] = &knownFault{x, still}
	f.found.Add(1)
	return true
}

func (f *faults) set(name string, s FaultState) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if x := f.known[name]; x != nil {
		x.State = s
	}
}

// has reports whether the file name is known to be damaged.
func (f *faults) has(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.known[name] != nil
}

func (f *faults) clear(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.known, name)
}

// all returns a copy of the known faults.
func (f *faults) all() (known []knownFault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range f.known {
		known = append(known, *x)
	}
	return known
}

// list implements Manager.Faults.
func (rb *rebuilder) list() []Fault {
	pending := rb.faults.pending() // first: a report handled meanwhile is among the known
	known := rb.faults.all()
	all := make([]Fault, 0, len(known))
	for _, x := range known {
		if x.State == FaultCorrupt && !x.still() { // dropped since, with its partition or when its hints went
			rb.faults.clear(x.File)
			continue
		}
		all = append(all, x.Fault)
	}
	for _, r := range pending {
		svc, id, ok := rb.vnodeOfFile(r.name)
		if !ok || slices.ContainsFunc(all, func(x Fault) bool { return x.File == r.name }) || !r.still() {
			continue
		}
		all = append(all, Fault{
			Service: svc.Name, Partition: id.partition, For: id.fallback, File: r.name, State: FaultCorrupt,
			Reason: r.err.Error(), Since: rb.now(),
		})
	}
	slices.SortFunc(all, func(a, b Fault) int { return cmp.Compare(a.File, b.File) })
	return all
}

// reportAtStart reports stores with damaged log entries, and slot files that are missing.
func (rb *rebuilder) reportAtStart() {
	for name, err := range rb.disk.Corrupt() {
		rb.faults.report(report{name: name, err: err, still: func() bool { return rb.disk.Corrupt()[name] != nil }})
	}
	for _, name := range rb.journal.Files() {
		if rb.disk.Has(name) {
			continue
		}
		rb.faults.report(report{
			name: name, err: fmt.Errorf("%w: %s: its file is gone", storage.ErrCorrupt, name),
			still: func() bool { return rb.journal.HasFile(name) && !rb.disk.Has(name) },
		})
	}
}

// run handles reported faults, until Close.
func (rb *rebuilder) run() {
	for {
		for met := rb.faults.take(); len(met) > 0; met = rb.faults.take() {
			for _, r := range met {
				rb.handle(r)
			}
		}
		select {
		case <-rb.faults.wake:
		case <-rb.ctx.Done():
			return
		}
	}
}

// handle records a fault, and starts a rebuild if it is in a slot with other replicas.
func (rb *rebuilder) handle(r report) {
	if !r.still() {
		return // it has been replaced meanwhile
	}
	svc, id, ok := rb.vnodeOfFile(r.name)
	if !ok {
		rb.log.Error("stored data is corrupt", "file", r.name, "err", r.err)
		return
	}
	isNew := rb.faults.add(Fault{
		Service: svc.Name, Partition: id.partition, For: id.fallback, File: r.name, State: FaultCorrupt,
		Reason: r.err.Error(), Since: rb.now(),
	}, r.still)
	if isNew {
		rb.log.Error("stored data is corrupt", "service", svc.Name, "partition", id.partition, "file", r.name, "err", r.err)
	}
	if isNew && id.fallback != "" {
		rb.antiEntropy.suspect(id.partition) // its owner has missed what was kept here
	}
	if id.fallback == "" && svc.replicas(rb.rings.Ring()) > 1 {
		rb.begin(svc, id, r)
	}
}
