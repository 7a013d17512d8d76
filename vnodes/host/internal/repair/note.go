package repair

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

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

// filledSince is the newest Forced gen up to which the slot under name is filled.
func filledSince(j *journal.Journal, name string) ring.Gen {
	return ring.Gen(j.Uint64(journal.ForcedPrefix + name))
}

func setFilled(j *journal.Journal, name string, g ring.Gen) error {
	return j.Set(journal.ForcedPrefix+name, binary.BigEndian.AppendUint64(nil, uint64(g)))
}
