package host

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/exact"
	"github.com/ringcore/ringcore/vnodes/host/internal/follow"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// VnodeInfo is the status of one vnode.
type VnodeInfo struct {
	Service   string          `json:"service"`
	Partition ring.Partition  `json:"partition"`
	Slot      int             `json:"slot"`             // in the partition's list; -1 for a fallback, or one that is to go
	For       ring.NodeID     `json:"for,omitempty"`    // a fallback's: the node that it stands in for
	State     string          `json:"state"`            // serving, switching, catching up, waiting, lost, gone, or idle: not used since the start
	Reason    string          `json:"reason,omitempty"` // of waiting and lost
	Queue     int             `json:"queue"`            // requests and tasks that wait for the worker
	Busy      bool            `json:"busy,omitempty"`   // the worker has been with one of them for too long
	Requests  uint64          `json:"requests"`         // that came, since the vnode was opened
	Latency   time.Duration   `json:"latency_ns"`       // from a request's arrival to its reply, smoothed; 0 if none was timed
	Digest    *storage.Digest `json:"digest,omitempty"` // nil while its file is not open, or cannot be read
	Group     *GroupStatus    `json:"group,omitempty"`  // nil unless its log is in use
}

// Load adds up a node's vnodes.
type Load struct {
	Open     int   `json:"open"`     // vnodes that have been used since the start
	Queue    int   `json:"queue"`    // as in VnodeInfo, of all
	Deepest  int   `json:"deepest"`  // of one
	Busy     int   `json:"busy"`     //
	Records  int64 `json:"records"`  // of the slots whose files are open
	Bytes    int64 `json:"bytes"`    //
	Unopened int   `json:"unopened"` // slots whose files are not open: they are not in the sums
}

// Vnodes lists this node's vnodes: the slots of the ring, and what else is open. It opens
// no file for that, and reads no records from the disk. So a digest may be an estimate, whose Sum is 0.
func (m *Manager) Vnodes() []VnodeInfo {
	r := m.slots.Ring()
	var all []VnodeInfo
	for _, v := range m.slots.WithFallbacks() {
		if !v.Service.BuiltIn {
			all = append(all, m.info(v, r))
		}
	}
	for _, svc := range m.env.Listed {
		for p := range r.Assignments {
			p := ring.Partition(p)
			if svc.PlacedOn(r, p, m.env.Node) && m.slots.Get(svc, p) == nil {
				all = append(all, VnodeInfo{Service: svc.Name, Partition: p, Slot: r.Place(p, m.env.Node), State: "idle", Digest: m.unused(svc, p)})
			}
		}
	}
	slices.SortFunc(all, func(a, b VnodeInfo) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.For, b.For))
	})
	return all
}

// unused is the digest of a slot that was never written to; nil if it was.
func (m *Manager) unused(svc *service.Service, p ring.Partition) *storage.Digest {
	if m.env.Journal.HasFile(svc.File(p)) {
		return nil
	}
	return &storage.Digest{}
}

// Load sums up this node's vnodes.
func (m *Manager) Load() Load {
	var sum Load
	for _, v := range m.Vnodes() {
		sum.Queue += v.Queue
		sum.Deepest = max(sum.Deepest, v.Queue)
		if v.State != "idle" {
			sum.Open++
		}
		if v.Busy {
			sum.Busy++
		}
		switch {
		case v.Slot < 0:
		case v.Digest == nil:
			sum.Unopened++
		default:
			sum.Records += v.Digest.Records
			sum.Bytes += v.Digest.Bytes
		}
	}
	return sum
}

// Requests is the sum of VnodeInfo.Requests over the open slots. Unlike Load it is cheap.
func (m *Manager) Requests() (sum uint64) {
	for _, v := range m.slots.All() {
		_, requests, _ := v.Load()
		sum += requests
	}
	return sum
}

// Followers counts the followers that wait at this node's slots, for each service.
func (m *Manager) Followers() map[string]int {
	sums := make(map[string]int)
	for _, svc := range m.env.Listed {
		sums[svc.Name] = 0
	}
	for _, v := range m.slots.All() {
		if !v.Service.BuiltIn {
			sums[v.Service.Name] += follow.Of(v).Subscribers()
		}
	}
	return sums
}

// CommitTimes returns the latency of the commit log; none with memory storage.
func (m *Manager) CommitTimes() wal.CommitTimes {
	if m.env.Disk == nil {
		return wal.CommitTimes{}
	}
	return m.env.Disk.CommitTimes()
}

// info looks at v from outside its worker.
func (m *Manager) info(v *slot.Vnode, r *ring.Ring) VnodeInfo {
	g := v.Gate()
	i := VnodeInfo{
		Service: v.Service.Name, Partition: v.ID.Partition, Slot: -1, For: v.ID.Fallback, State: stateOf(g.Phase), Reason: g.Reason,
		Busy: v.Busy(), Group: exact.StatusOf(v),
	}
	i.Queue, i.Requests, i.Latency = v.Load()
	if v.ID.Fallback == "" && v.Service.PlacedOn(r, v.ID.Partition, m.env.Node) {
		i.Slot = r.Place(v.ID.Partition, m.env.Node)
	}
	if v.Store.Opened() && v.Check() == nil {
		i.Digest = new(v.Store.Glance())
	}
	return i
}

// stateOf is p for people.
func stateOf(p admission.Phase) string {
	switch p {
	case admission.Serving:
		return "serving"
	case admission.Sealed, admission.Proposed:
		return "switching"
	case admission.Gone:
		return "gone"
	}
	return silence(p)
}

// Copy is what one vnode of this node holds under a key, readable or not.
type Copy struct {
	For    ring.NodeID    // of a hint: whose it is; else empty
	State  string         // as VnodeInfo's
	Record *vnodes.Record // nil if it holds none
	Err    error          // why that is not known
	Group  *GroupStatus   // as VnodeInfo's
}

// Copies are what this node holds under the key of a record: in its own slot, if it has one,
// and as hints for others. The durable records are meant; nothing is repaired or merged.
func (m *Manager) Copies(service string, p ring.Partition, key []byte) []Copy {
	var all []Copy
	for _, svc := range m.env.Services {
		if svc.Name != service || int(p) >= svc.Partitions {
			continue
		}
		r := m.slots.Ring()
		if svc.PlacedOn(r, p, m.env.Node) {
			v, werr := m.slots.Open(svc, p, 0)
			if werr != nil {
				all = append(all, Copy{State: "lost", Err: werr})
			} else {
				all = append(all, copyOf(v, key))
			}
		}
		for _, v := range m.slots.WithFallbacks() {
			if v.Service == svc && v.ID.Partition == p && v.ID.Fallback != "" {
				all = append(all, copyOf(v, key))
			}
		}
	}
	return all
}

func copyOf(v *slot.Vnode, key []byte) Copy {
	c := Copy{For: v.ID.Fallback, State: stateOf(v.Gate().Phase), Group: exact.StatusOf(v)}
	if r, ok := exact.LoggedRecord(v, key); ok { // an acknowledged write may be only in the log yet
		c.Record = &r
		return c
	}
	r, found, err := v.Store.Get(key)
	switch {
	case err != nil:
		c.Err = err
	case found:
		c.Record = &r
	}
	return c
}

// SlotSize is what a slot of this node holds of one service.
type SlotSize struct {
	Records int64 `json:"records"` // tombstones included: they move too
	Bytes   int64 `json:"bytes"`   // keys and values
}

// Sizes tells what this node's slots hold, by service and partition. A slot that cannot
// be read, or is not complete, is not in it.
func (m *Manager) Sizes() map[string]map[ring.Partition]SlotSize {
	all := make(map[string]map[ring.Partition]SlotSize, len(m.env.Services))
	r := m.slots.Ring()
	for _, svc := range m.env.Listed {
		sizes := make(map[ring.Partition]SlotSize)
		all[svc.Name] = sizes
		for p := range r.Assignments {
			p := ring.Partition(p)
			if !svc.PlacedOn(r, p, m.env.Node) {
				continue
			}
			if m.slots.Get(svc, p) == nil && !m.env.Journal.HasFile(svc.File(p)) {
				sizes[p] = SlotSize{} // never written
				continue
			}
			v, werr := m.slots.Open(svc, p, 0)
			if werr != nil || v.Gate().TakesCopy() || v.Check() != nil {
				continue
			}
			sizes[p] = sizeOf(v)
		}
	}
	idle, _ := m.idleDigests()
	for name, digests := range idle {
		all[name] = make(map[ring.Partition]SlotSize)
		for p, d := range digests {
			all[name][p] = SlotSize{Records: d.Records, Bytes: d.Bytes}
		}
	}
	return all
}

// sizeOf leaves out the tombstone of WhileLeading, which every partition gets at once. A new cluster must still look unused to
// a restore.
func sizeOf(v *slot.Vnode) SlotSize {
	const few = 8 // a glance may count a key once for each table that has it
	d := v.Store.Glance()
	if v.Service.WorksWhileLeading && d.Records <= few {
		_, hasToken, _ := v.Store.Get([]byte(hidden.LeaderKey)) // the store reports its damage
		if hasToken && v.Store.Digest().Records == 1 {
			return SlotSize{}
		}
	}
	return SlotSize{Records: d.Records, Bytes: d.Bytes}
}

// Records counts what this node holds that is not deleted, hints included.
func (m *Manager) Records() (int64, error) {
	var total int64
	idle, err := m.idleDigests()
	if err != nil {
		return 0, err
	}
	for _, digests := range idle {
		for _, d := range digests {
			total += d.Live
		}
	}
	for _, v := range m.slots.WithFallbacks() {
		if !v.Service.BuiltIn {
			total += v.Store.Digest().Live
		}
	}
	r := m.slots.Ring()
	for _, svc := range m.env.Listed {
		for p := range r.Assignments {
			p := ring.Partition(p)
			if m.slots.Get(svc, p) != nil || !m.env.Journal.HasFile(svc.File(p)) {
				continue
			}
			v, err := m.slots.Open(svc, p, 0)
			if err != nil {
				return 0, err
			}
			if err := v.Check(); err != nil {
				return 0, err
			}
			total += v.Store.Digest().Live
		}
	}
	return total, nil
}
