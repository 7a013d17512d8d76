package host

import (
	"path/filepath"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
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
// service, so that it may leave the cluster.
func (m *Manager) Vacant() bool {
	// Files are checked last: hints and staged records can still become slot files.
	return m.env.CheckNoneIdle() == nil && m.hints.Idle() && m.handoffs.Empty() && len(m.slots.Proposed()) == 0 && len(m.env.Journal.Files()) == 0
}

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

// HeldEpoch reads that epoch from the directory of a closed Manager; 0 if there is no journal.
func HeldEpoch(dir string) (ring.Epoch, error) {
	return journal.ReadEpoch(filepath.Join(dir, journal.File))
}
