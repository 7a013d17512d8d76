package host

import (
	"path/filepath"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// HeldEpoch is the newest epoch that this node has acted on, by its journal. It may be
// above that of the metadata that a crash has left. Close does not end it.
func (m *Manager) HeldEpoch() ring.Epoch { return m.floor() }

// HeldEpoch is that of the closed Manager whose folder is dir; 0 if there is no journal.
func HeldEpoch(dir string) (ring.Epoch, error) {
	j, err := storage.ReadJournal(filepath.Join(dir, "journal.bolt"))
	if err != nil {
		return 0, err
	}
	return ring.Epoch(j.Uint64(epochKey)), nil
}
