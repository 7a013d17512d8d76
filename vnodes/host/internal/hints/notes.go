package hints

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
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
	if delete(h.notes[owner], holder); len(h.notes[owner]) == 0 {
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
