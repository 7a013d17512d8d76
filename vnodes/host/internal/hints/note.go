package hints

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// holderNote is the durable form of a hint lease: the slots of one owner for which a holder
// keeps hints. It names a slot before the first hint is acknowledged, and possibly for a while
// after the last is delivered.
type holderNote struct {
	Life  uint64                      `json:"life,omitempty"` // of the holder's clock, which may have been set back since an earlier note
	ID    uint64                      `json:"id,string"`      // greater than that of every earlier note in that life
	Epoch ring.Epoch                  `json:"epoch"`          // of the ring that the holder knew
	Slots map[string][]ring.Partition `json:"slots"`          // by service

	Counted map[string][]ring.Partition `json:"counted,omitempty"` // of Slots, those with hints that a quorum may have counted
}

// newer reports whether n was made after old, by the same holder.
func (n *holderNote) newer(old *holderNote) bool {
	return n.Life > old.Life || n.Life == old.Life && n.ID > old.ID
}

func holderKey(owner, holder ring.NodeID) string {
	return journal.HolderPrefix + string(owner) + "/" + string(holder)
}

// putHolder writes n down, in place of an earlier note of the holder for owner.
func putHolder(j *journal.Journal, owner, holder ring.NodeID, n *holderNote) error {
	b, err := json.Marshal(n)
	if err != nil {
		return fmt.Errorf("note of the holder %s for %s: %w", holder, owner, err)
	}
	return j.Set(holderKey(owner, holder), b)
}

// deleteHolder forgets the note; it is no error if there is none.
func deleteHolder(j *journal.Journal, owner, holder ring.NodeID) error {
	return j.Set(holderKey(owner, holder), nil)
}

// loadHolders reads all notes, by owner and holder.
func loadHolders(j *journal.Journal) (map[ring.NodeID]map[ring.NodeID]*holderNote, error) {
	all := make(map[ring.NodeID]map[ring.NodeID]*holderNote)
	for _, name := range j.Keys(journal.HolderPrefix) {
		owner, holder, _ := strings.Cut(name, "/")
		b, _ := j.Get(journal.HolderPrefix + name)
		n := new(holderNote)
		if err := json.Unmarshal(b, n); err != nil {
			return nil, fmt.Errorf("note of the holder %s for %s: %w: %w", holder, owner, storage.ErrCorrupt, err)
		}
		if all[ring.NodeID(owner)] == nil {
			all[ring.NodeID(owner)] = make(map[ring.NodeID]*holderNote)
		}
		all[ring.NodeID(owner)][ring.NodeID(holder)] = n
	}
	return all, nil
}
