package hints

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// holders is this node's durable record of all hint leases that it knows, its own included.
type holders struct {
	journal *journal.Journal
	known   atomic.Int32 // number of notes; 0 spares requests the lock

	writing system.LongLock // held while a note is made durable, so that an older one never follows a newer

	mu    sync.RWMutex                                // held for map operations
	notes map[ring.NodeID]map[ring.NodeID]*holderNote // by owner and holder; a note is never changed
}

func newHolders(j *journal.Journal) (*holders, error) {
	notes, err := loadHolders(j)
	if err != nil {
		return nil, err
	}
	h := &holders{journal: j, notes: notes}
	for _, of := range notes {
		h.known.Add(int32(len(of)))
	}
	return h, nil
}

// put makes n the holder's note for owner, unless there is one as new.
func (h *holders) put(owner, holder ring.NodeID, n *holderNote) error {
	h.writing.Lock()
	defer h.writing.Unlock()
	if have := h.note(owner, holder); have != nil && !n.newer(have) {
		return nil
	}
	if err := putHolder(h.journal, owner, holder, n); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	of := h.notes[owner]
	if of == nil {
		of = make(map[ring.NodeID]*holderNote)
		h.notes[owner] = of
	}
	if of[holder] == nil {
		h.known.Add(1)
	}
	of[holder] = n
	return nil
}

// drop forgets the holder's note for owner, unless there is a newer one than n.
func (h *holders) drop(owner, holder ring.NodeID, n *holderNote) error {
	h.writing.Lock()
	defer h.writing.Unlock()
	if have := h.note(owner, holder); have == nil || have.newer(n) {
		return nil
	}
	if err := deleteHolder(h.journal, owner, holder); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.notes[owner], holder)
	if len(h.notes[owner]) == 0 {
		delete(h.notes, owner)
	}
	h.known.Add(-1)
	return nil
}

// note is the holder's note for owner; nil if there is none.
func (h *holders) note(owner, holder ring.NodeID) *holderNote {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.notes[owner][holder]
}

// of is a copy of the notes about owner, by holder.
func (h *holders) of(owner ring.NodeID) map[ring.NodeID]*holderNote {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return maps.Clone(h.notes[owner])
}

// owners are the nodes of which there are notes.
func (h *holders) owners() []ring.NodeID {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return slices.Collect(maps.Keys(h.notes))
}

// names reports whether some note names the slot of owner.
func (h *holders) names(owner ring.NodeID, service string, p ring.Partition) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, n := range h.notes[owner] {
		if slices.Contains(n.Slots[service], p) {
			return true
		}
	}
	return false
}

// ofOthers returns a holder of hints for p that were kept for an owner other than node; empty
// if none is known. Such hints go to the slot's current owner.
func (h *holders) ofOthers(node ring.NodeID, service string, p ring.Partition) (holder ring.NodeID) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for owner, of := range h.notes {
		for holder, n := range of {
			if owner != node && slices.Contains(n.Slots[service], p) {
				return holder
			}
		}
	}
	return ""
}

// all is every note, by owner and holder.
func (h *holders) all() map[ring.NodeID]map[ring.NodeID]*holderNote {
	known := make(map[ring.NodeID]map[ring.NodeID]*holderNote)
	for _, owner := range h.owners() {
		known[owner] = h.of(owner)
	}
	return known
}

// counted reports whether holder may keep hints for p that a quorum has counted.
func (h *holders) counted(holder ring.NodeID, service string, p ring.Partition) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, of := range h.notes {
		if n := of[holder]; n != nil && slices.Contains(n.Counted[service], p) {
			return true
		}
	}
	return false
}

// isNewcomer reports whether this node lacks the other members' notes, because it has just joined or lost its
// files. Today's majorities must overlap those that noted earlier leases, so a newcomer counts in none until it has
// copied the notes of a majority of the established members.
func (h *holders) isNewcomer() bool {
	_, ok := h.journal.Get(journal.NewcomerKey)
	return ok
}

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
