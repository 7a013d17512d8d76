package env

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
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

// Faults lists the damaged files and queues new reports for the rebuilder.
type Faults struct {
	Found atomic.Int64 // how many files were found damaged

	Wake chan struct{} // signals that queue is not empty

	mu    sync.Mutex // held for map operations only; those who report may hold any other lock
	known map[string]*knownFault
	queue []Report
	taken []Report // taken from queue and being handled
}

// knownFault is a fault, and whether its file is still there.
type knownFault struct {
	Fault
	Still func() bool // takes other locks: do not call it with faults.mu held
}

// Report is damage that a read or the scrub has found.
type Report struct {
	Name  string      // of the file
	Still func() bool // false once the file was replaced or dropped
	Err   error
}

func newFaults() *Faults {
	return &Faults{Wake: make(chan struct{}, 1), known: make(map[string]*knownFault)}
}

// Report queues r, unless a report of its file is queued already. It does not block.
func (f *Faults) Report(r Report) {
	f.mu.Lock()
	if !slices.ContainsFunc(f.queue, func(q Report) bool { return q.Name == r.Name }) {
		f.queue = append(f.queue, r)
	}
	f.mu.Unlock()
	system.Wake(f.Wake)
}

// Take empties the queue. The reports taken before count as handled from now on.
func (f *Faults) Take() []Report {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.taken = f.queue
	f.queue = nil
	return f.taken
}

// Pending lists the reports that are not handled yet.
func (f *Faults) Pending() []Report {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Concat(f.taken, f.queue)
}

// Add notes a fault, and reports whether it was unknown.
func (f *Faults) Add(x Fault, still func() bool) (isNew bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if have := f.known[x.File]; have != nil {
		return false
	}
	f.known[x.File] = &knownFault{x, still}
	f.Found.Add(1)
	return true
}

// Set changes the state of a known fault.
func (f *Faults) Set(name string, s FaultState) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if x := f.known[name]; x != nil {
		x.State = s
	}
}

// Has reports whether the file name is known to be damaged.
func (f *Faults) Has(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.known[name] != nil
}

// Clear forgets the fault of the file name.
func (f *Faults) Clear(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.known, name)
}

// All returns a copy of the known faults.
func (f *Faults) All() (known []knownFault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range f.known {
		known = append(known, *x)
	}
	return known
}
