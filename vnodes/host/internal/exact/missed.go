package exact

import (
	"slices"
	"sync/atomic"

	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// missed is the keys that were written by entries which a leader has dropped although a follower lacks them.
//
// Such a follower needs a snapshot. In plain Raft that is a copy of the whole state, so a node that was down for a minute
// would copy all its partitions. Here stamps rise with the log, so the follower needs only the records that are stamped
// after its last entry. But records are stored by key, and finding those would still take a scan of the partition. With the
// keys at hand, the leader reads only the records that the follower has missed. Keys take far less memory than the entries
// would, and each is kept once.
//
// The list is only a shortcut, and of use only while it is complete. It is dropped when memory is short or the leader
// changes, and the snapshot then scans.
type missed struct {
	since  consensus.Mark // keys covers all dropped entries after this one
	keys   *keySet        // nil while no keys are being collected
	gaveUp bool           // the keys took too much memory; none are collected until no follower lacks a dropped entry
}

const (
	missedKeyBytes = 64       // the memory that a remembered key takes beyond its own length
	maxMissedBytes = 64 << 20 // the limit on all groups' keys together, or 1/missedShare of the memory if that is less
	missedShare    = 32
	maxOfferBytes  = 1 << 20 // the limit on the keys in a logOffer
)

// compact drops old entries, and notes the keys of those that a follower lacks. mu is held.
func (g *group) compact(limit int, oldest uint64) {
	base := g.core.Base()
	entries := g.core.After(base.Index)
	g.core.Compact(limit, oldest)
	if !g.core.Outran() {
		g.missed.forget(&g.set.missedBytes)
		return
	}
	g.missed.note(base, entries[:g.core.Base().Index-base.Index], &g.set.missedBytes)
}

// note adds the keys of the dropped entries, which follow base. total is the memory that all groups use for such keys. If
// total exceeds its limit, this group drops all of its keys, since an incomplete list would not save the scan.
func (m *missed) note(base consensus.Mark, dropped []consensus.Entry, total *atomic.Int64) {
	if m.gaveUp {
		return
	}
	if m.keys == nil {
		m.since = base
		m.keys = &keySet{has: map[string]struct{}{}}
	}
	before := m.keys.bytes
	eachKey(dropped, m.keys.add)
	if m.keys.bytes == before {
		return
	}
	used := total.Add(int64(m.keys.bytes - before))
	if used > min(maxMissedBytes, memory.Allowed()/missedShare) {
		m.forget(total)
		m.gaveUp = true
	}
}

// forget frees the keys, and takes their memory off total.
func (m *missed) forget(total *atomic.Int64) {
	if m.keys != nil {
		total.Add(-int64(m.keys.bytes))
	}
	*m = missed{}
}

// keySet is a set of keys that also keeps their order of insertion.
type keySet struct {
	has   map[string]struct{}
	list  []string // only grows, so a copy of the slice is a snapshot
	bytes int      // the estimated memory of the set
}

func (s *keySet) add(key []byte) {
	if _, ok := s.has[string(key)]; !ok {
		k := string(key)
		s.has[k] = struct{}{}
		s.list = append(s.list, k)
		s.bytes += missedKeyBytes + len(k)
	}
}

// eachKey calls fn with the keys that entries write.
func eachKey(entries []consensus.Entry, fn func(key []byte)) {
	for i := range entries {
		if _, writes, ok := parseOutcome(entries[i].Data); ok {
			// An entry that does not parse has already been logged by group.index.
			_ = storage.EachWrite(writes, func(key []byte, _ vnodes.Stamp, _ []byte) { fn(key) })
		}
	}
}

// logOffer is what a follower tells its leader when it asks for a snapshot, so that the leader can use missed. Last is the
// end of the log that the follower is about to discard. If the follower has been filled with a copy of another replica,
// Last is that replica's position.
type logOffer struct {
	Last consensus.Mark `json:"last"`
	Keys [][]byte       `json:"keys"` // the keys that the follower's unapplied entries write
}

// offerLog returns this follower's logOffer. It returns nil, so that the leader scans, if the follower may lack records
// of entries that it once had, or if the offer would be too large. mu is held.
func (g *group) offerLog() *logOffer {
	if filled := g.fetch.filled; filled.Index >= max(g.core.Last().Index, 1) {
		return &logOffer{Last: filled}
	}
	if g.core.Hard().Memory != consensus.Intact || g.core.Config().Members[g.core.Self()].CatchingUp {
		return nil
	}
	o, size := &logOffer{Last: g.core.Last()}, 0
	for i := range g.unapplied.overlay {
		key := g.unapplied.overlay[i].Key()
		size += missedKeyBytes + len(key)
		if size > maxOfferBytes {
			return nil
		}
		o.Keys = append(o.Keys, key)
	}
	return o
}

// missedKeys names the keys of all applied entries that a follower has not applied, and perhaps more.
type missedKeys struct {
	offered [][]byte
	dropped []string
	kept    []consensus.Entry
}

// missedBy returns the keys that the follower which has sent o may have missed; nil if the leader does not know them
// all. mu is held.
func (g *group) missedBy(o *logOffer) *missedKeys {
	base := g.core.Base()
	since, dropped := base, []string(nil)
	if m := &g.missed; m.keys != nil {
		since = m.since
		dropped = m.keys.list
	}
	// The keys are complete only if the follower's log contains the entry that the variable since marks. That is so if
	// its last entry is no earlier, and is of the same term as since, or of this leader's term.
	if o == nil || o.Last.Index < since.Index || o.Last.Term != since.Term && o.Last.Term != g.core.Hard().Term {
		return nil
	}
	return &missedKeys{o.Keys, dropped, g.core.After(base.Index)[:g.core.Applied().Index-base.Index]}
}

// missedRecords is a view of a store that has only the records under the missed keys.
type missedRecords struct {
	*missedKeys
	store *slotstore.Store
}

// Ascend calls fn with all records of the view, in the order of their keys. It ignores the start key.
func (m missedRecords) Ascend(_ []byte, fn func(key []byte, r vnodes.Record) bool) error {
	keys := slices.Clone(m.dropped)
	add := func(key []byte) { keys = append(keys, string(key)) }
	for _, key := range m.offered {
		add(key)
	}
	eachKey(m.kept, add)
	return m.store.VisitSorted(keys, fn)
}
