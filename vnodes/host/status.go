package host

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/leading"
	"github.com/ringcore/ringcore/vnodes/host/internal/repair"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Progress lists the transfers that this node drives now, and the refills that it has queued.
func (m *Manager) Progress() []Progress {
	return append(m.jobs.Progress(), m.repair.Progress()...)
}

// Holding counts the hint stores that this node keeps for others.
func (m *Manager) Holding() int { return len(m.hints.All()) }

// CatchingUp counts the slots that still lack records or their log after a restart with memory storage.
func (m *Manager) CatchingUp() int {
	if !m.env.Config.Memory {
		return 0
	}
	slots := m.groups.Behind()
	for id := range m.slots.Matching(func(s slot.State) bool { return s.Emptied }) {
		slots[id] = true
	}
	return len(slots)
}

// Vacant reports whether this node holds no slot file, hint, undecided session or idle
// service, and runs no task, so that it may leave the cluster.
func (m *Manager) Vacant() bool {
	if m.env.Tries.Running() > 0 {
		return false
	}
	// Files are checked last: hints and staged records can still become slot files.
	return m.env.CheckNoneIdle() == nil && m.hints.Idle() && m.handoffs.Empty() && len(m.slots.Proposed()) == 0 && len(m.env.Journal.Files()) == 0
}

// Overloaded names the busiest call of each vnode that gets more calls than it can run.
func (m *Manager) Overloaded() []contain.Trouble { return m.slots.Overloaded() }

// Repairs reports what this node has compared.
func (m *Manager) Repairs() RepairReport { return m.repair.Report() }

// Faults lists this node's files that are damaged or being rebuilt, by name. It includes
// everything found by a scrub pass that has ended.
func (m *Manager) Faults() []Fault { return m.repair.ListFaults() }

// FaultCounts counts damage and what was done about it.
func (m *Manager) FaultCounts() FaultCounts { return m.repair.FaultCounts() }

// CompareCounts reports the counters of anti-entropy.
func (m *Manager) CompareCounts() CompareCounts { return m.repair.CompareCounts() }

// Groups describes the replicas of exact partitions that were used since the start.
func (m *Manager) Groups() (all []GroupStatus, counts GroupCounts) {
	return m.groups.Statuses()
}

// FullDisks lists the other nodes whose full disks make this one refuse writes.
func (m *Manager) FullDisks() []ring.NodeID { return m.groups.FullDisks() }

// Stats reports on the disk that holds the vnodes' files; false for memory storage.
func (m *Manager) Stats() (storage.DiskStats, bool) {
	if m.env.Disk == nil {
		return storage.DiskStats{}, false
	}
	return m.env.Disk.Stats(), true
}

// StorageFailed is closed when the node can acknowledge no more writes until it restarts;
// StorageErr says why. It is nil for memory storage.
func (m *Manager) StorageFailed() <-chan struct{} {
	if m.env.Disk == nil {
		return nil
	}
	return m.env.Disk.Failed()
}

// StorageErr is why the commit log has failed, nil if it has not.
func (m *Manager) StorageErr() error {
	if m.env.Disk == nil {
		return nil
	}
	return m.env.Disk.Err()
}

// JournalFailed is closed when the journal takes no more changes until the node restarts;
// JournalErr says why.
func (m *Manager) JournalFailed() <-chan struct{} { return m.env.Journal.Failed() }

// JournalErr is why the journal has failed, nil if it has not.
func (m *Manager) JournalErr() error { return m.env.Journal.Err() }

// HeldEpoch is the newest epoch that this node has acted on. After a crash it may be above the
// metadata's. It may be called after Close.
func (m *Manager) HeldEpoch() ring.Epoch { return m.env.Journal.Epoch() }

// HeldEpoch reads that epoch from the Config.Dir of a closed Manager, at any size of its ring; 0 if there is no journal.
func HeldEpoch(dir string) (ring.Epoch, error) { return env.HeldEpoch(dir) }

// Condition is what an operator should know of this node's vnodes; nothing, when all is well.
type Condition struct {
	Hints []HeldHints   `json:"hints,omitempty"` // by node
	Slots []SilentSlots `json:"slots,omitempty"` // by service, state and reason

	// Unelected are the partitions whose election after a forced change waits for a voter that is down.
	Unelected []ring.Partition `json:"unelected,omitempty"`

	// Losses are the slots that wait because too many replicas have lost their records.
	Losses []repair.Loss `json:"losses,omitempty"`

	// FailedLeads are the slots whose last Lead has failed.
	FailedLeads []leading.Failures `json:"failed_leads,omitempty"`
}

// HeldHints are the hints that this node keeps for another one.
type HeldHints struct {
	For     ring.NodeID `json:"for"`
	Slots   int         `json:"slots"`
	Records int64       `json:"records"` // as far as they can be read
}

// SilentSlots are slots of this node that answer no read now, for one and the same reason.
type SilentSlots struct {
	Service    string           `json:"service"`
	State      string           `json:"state"` // catching up, waiting, lost or behind
	Reason     string           `json:"reason,omitempty"`
	Partitions []ring.Partition `json:"partitions"`      // ascending
	Added      bool             `json:"added,omitempty"` // a transfer is adding them: no read counts on them yet
}

// Behind is the state of a slot whose log is not up to date. It still answers quorum reads.
const Behind = "behind"

// IsLost reports whether the records of s are damaged or missing, and are not being brought back.
func (s *SilentSlots) IsLost() bool { return s.State == silence(admission.Lost) }

// Lacks reports whether records may be missing in s: elsewhere they are needed.
func (s *SilentSlots) Lacks() bool {
	return s.State == silence(admission.Catching) || s.State == silence(admission.Lost)
}

// Condition reports the hints that this node holds and its slots that answer no reads.
func (m *Manager) Condition() Condition {
	hints := make(map[ring.NodeID]HeldHints)
	for _, v := range m.slots.WithFallbacks() {
		if node := v.ID.Fallback; node != "" {
			h := hints[node]
			h.For = node
			h.Slots++
			if v.Check() == nil {
				h.Records += v.Store.Glance().Records
			}
			hints[node] = h
		}
	}
	c := Condition{Slots: m.silent(), Unelected: m.groups.Unelected(), Losses: m.repair.Losses(), FailedLeads: m.leading.Failures()}
	for _, node := range slices.Sorted(maps.Keys(hints)) {
		c.Hints = append(c.Hints, hints[node])
	}
	return c
}

// HasLead reports whether any service is a vnodes.Leader.
func (m *Manager) HasLead() bool { return m.leading.HasLead() }

// LeadTrials returns the services whose Lead a starting node has yet to see work.
func (m *Manager) LeadTrials() []leading.Trial { return m.leading.Trials() }

// AcceptLosses lets the slots of the losses with these IDs go on without the lost records.
func (m *Manager) AcceptLosses(ids []string) { m.repair.AcceptLosses(ids) }

// silent covers all slots of this node, including those that no request has opened yet.
func (m *Manager) silent() (all []SilentSlots) {
	type cause struct {
		service, state, reason string
		added                  bool
	}
	silent := make(map[cause][]ring.Partition)
	r, behind := m.slots.Ring(), m.groups.Behind()
	corrupt := make(map[string]bool) // by file
	for _, f := range m.Faults() {
		corrupt[f.File] = f.State == env.FaultCorrupt
	}
	for _, svc := range m.env.Services {
		for p := range ring.Partition(r.Q()) {
			if !svc.PlacedOn(r, p, m.env.Node) {
				continue
			}
			g := m.slots.Gate(svc, p)
			if v := m.slots.Get(svc, p); v != nil && v.Gate().Phase == admission.Lost {
				g = *v.Gate()
			}
			if g.Phase != admission.Lost && len(corrupt) > 0 && corrupt[svc.File(p)] {
				g.Phase = admission.Lost
				g.Reason = "its file is damaged or missing"
			}
			state := silence(g.Phase)
			if g.Phase == admission.Recovering && m.hints.Checking(svc.Slot(p)) {
				state = ""
			}
			if state == "" && behind[svc.Slot(p)] {
				state, g.Reason = Behind, ""
			}
			if state != "" {
				at := cause{svc.Name, state, g.Reason, r.Assignments[p].Replicas[r.Place(p, m.env.Node)].CatchingUp}
				silent[at] = append(silent[at], p)
			}
		}
	}
	for at, partitions := range silent {
		all = append(all, SilentSlots{at.service, at.state, at.reason, partitions, at.added})
	}
	slices.SortFunc(all, func(a, b SilentSlots) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.State, b.State), cmp.Compare(a.Partitions[0], b.Partitions[0]))
	})
	return all
}

// Recovering counts the slots that have not served since this node started, because they wait for hints or copy records or log
// entries from other replicas. A rollout goes on to the next node when there are none.
func (m *Manager) Recovering() (slots int) {
	waiting := make(map[service.VnodeID]bool)
	for id, s := range m.slots.Matching(func(s slot.State) bool { return s.Emptied || s.Waits }) {
		if s.Emptied && !s.Stalled || !s.Emptied && m.hints.SinceRestart(id) {
			waiting[id] = true
		}
	}
	for _, id := range m.groups.RejoiningSlots() {
		if m.awaitsEntries(id) {
			waiting[id] = true
		}
	}
	return len(waiting)
}

// awaitsEntries reports whether a rollout must wait for a slot that gets log entries from the other replicas.
//
// With disks, it waits only if that helps: if the slot has a leader, or all replicas are up and run its service.
//
// With memory storage, it also waits for a replica that is down, since the next restarts would erase the remaining copies. It
// cannot wait for one that lacks the service, which only the rollout can change. That exception lasts until this node restarts.
// Otherwise all nodes would become unready when the service reaches the last one.
func (m *Manager) awaitsEntries(id service.VnodeID) bool {
	cfg, r := &m.env.Config, m.slots.Ring()
	replicas := r.Replicas(id.Partition, m.env.Services[id.Service].Replicas(r))
	someLack := slices.ContainsFunc(replicas, func(x ring.Replica) bool { return cfg.Registry.Lacks(x.Node, id.Service) })
	if cfg.Memory {
		if someLack {
			m.lacked.Store(id, nil)
		}
		_, lacked := m.lacked.Load(id)
		return !lacked
	}
	discovered := time.Since(m.started) > env.DiscoveryTime
	someDown := discovered && slices.ContainsFunc(replicas, func(x ring.Replica) bool { return !cfg.Up(x.Node) })
	return !someLack && !someDown || m.groups.FollowsLeader(id)
}

// silence is why a slot in phase p answers no read, in a word; empty if it does, or does again
// within a moment.
func silence(p admission.Phase) string {
	switch p {
	case admission.Catching, admission.Retiring:
		return "catching up"
	case admission.Recovering, admission.Stranded:
		return "waiting"
	case admission.Lost:
		return "lost"
	}
	return ""
}
