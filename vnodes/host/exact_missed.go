package host

import (
	"maps"
	"slices"

	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// missed is the keys of the entries that a leader has dropped although a follower lacks them. With those, a
// snapshot costs as much as the follower has missed; without, it scans the partition.
type missed struct {
	since  consensus.Mark      // it has the keys of all dropped entries after this one
	keys   map[string]struct{} // nil if it has not begun, or has given up
	bytes  int                 // its part of groups.missedBytes
	gaveUp bool                // until no follower lacks a dropped entry
}

const (
	missedKeyBytes = 48       // of memory for a key, besides its length
	maxMissedBytes = 64 << 20 // for all groups, and at most 1/missedShare of the memory
	missedShare    = 32
	maxOfferBytes  = 1 << 20 // of the keys in a logOffer
)

// compact drops old entries, and notes the keys of those that a follower lacks. mu is held.
func (g *group) compact(limit int, oldest uint64) {
	base := g.core.Base()
	entries := g.core.After(base.Index)
	g.core.Compact(limit, oldest)
	m := &g.missed
	switch {
	case !g.core.Outran():
		g.forgetMissed()
		return
	case m.gaveUp:
		return
	case m.keys == nil:
		m.since, m.keys = base, map[string]struct{}{}
	}
	added := addKeys(m.keys, entries[:g.core.Base().Index-base.Index])
	m.bytes += added
	if added > 0 && g.missedBytes.Add(int64(added)) > min(maxMissedBytes, memory.Allowed()/missedShare) {
		g.forgetMissed()
		m.gaveUp = true
	}
}

// forgetMissed frees the missed keys. mu is held.
func (g *group) forgetMissed() {
	if g.missed.bytes > 0 {
		g.missedBytes.Add(-int64(g.missed.bytes))
	}
	g.missed = missed{}
}

// addKeys adds the keys that entries write, and returns the memory that the new ones take.
func addKeys(keys map[string]struct{}, entries []consensus.Entry) (added int) {
	for i := range entries {
		if _, writes, ok := cutOutcome(entries[i].Data); ok {
			_ = storage.EachWrite(writes, func(key []byte, _ vnodes.Stamp, _ []byte) { // index has reported an error
				if _, ok := keys[string(key)]; !ok {
					keys[string(key)] = struct{}{}
					added += missedKeyBytes + len(key)
				}
			})
		}
	}
	return added
}

// logOffer describes the end of a follower's log, which it discards for a snapshot.
type logOffer struct {
	Last consensus.Mark `json:"last"`
	Keys [][]byte       `json:"keys"` // that its unapplied entries write
}

// offerLog returns nil if the follower may lack more than entries. mu is held.
func (g *group) offerLog() *logOffer {
	if g.core.Hard().Memory != consensus.Intact || g.core.Config().Members[g.core.Self()].CatchingUp {
		return nil
	}
	o, size := &logOffer{Last: g.core.Last()}, 0
	for i := range g.overlay {
		key := g.overlay[i].key()
		if size += missedKeyBytes + len(key); size > maxOfferBytes {
			return nil
		}
		o.Keys = append(o.Keys, key)
	}
	return o
}

// missedBy returns the keys of all applied entries that the follower has not applied, and perhaps more; nil if
// they are not known. mu is held.
func (g *group) missedBy(o *logOffer) map[string]struct{} {
	m := &g.missed
	// A later entry of the same term, or of this leader's, shows that the follower's log has the entry since.
	if o == nil || m.keys == nil || o.Last.Index < m.since.Index || o.Last.Term != m.since.Term && o.Last.Term != g.core.Hard().Term {
		return nil
	}
	keys, base := maps.Clone(m.keys), g.core.Base().Index
	addKeys(keys, g.core.After(base)[:g.core.Applied().Index-base])
	for _, key := range o.Keys {
		keys[string(key)] = struct{}{}
	}
	return keys
}

// ascendKeys is a scan of the records under some keys.
func ascendKeys(st storage.Store, keys map[string]struct{}, fn func(key []byte, r vnodes.Record) bool) error {
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if r, ok, err := st.Get([]byte(key)); err != nil || ok && !fn([]byte(key), r) {
			return err
		}
	}
	return nil
}
