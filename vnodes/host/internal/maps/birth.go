package maps

import (
	"slices"

	"github.com/ringcore/ringcore/internal/services/txstate"
)

// An entry's birth is the stamp time of the put that has created it. By that a stream tells an entry that was edited from
// one that has taken the key of a deleted or lost one.
//
// The origin of a stored entry says when it came into being, as far as its record's stamp does not:
//
//	0              with this record
//	a generation   with this record, while the header had that generation and a pending purge
//	a birth        with an earlier record, which this one has replaced
//
// A generation counts nanoseconds, and so is far above all stamp times. To a purge, a birth is therefore older than any
// generation, as 0 is.

// birthOf returns the birth of an entry with an origin and a stamp time.
func birthOf(origin, written uint64) uint64 {
	if origin == 0 {
		return written
	}
	return min(origin, written)
}

// originAfter returns the origin of the entry that is put over old.
func (h *header) originAfter(old *entry) uint64 {
	inPurge := slices.ContainsFunc(h.purges, func(s span) bool { return s.has(old.at) })
	switch {
	case !old.tombstone && !inPurge:
		return old.born
	case len(h.purges) > 0:
		return h.generation
	}
	return 0
}

// BirthsAt implements txstate.Map.
func (m *Map) BirthsAt(prefix, key string) (txstate.Births, error) {
	h := m.header()
	own := m.entry(atFirst + prefix + key)
	births := txstate.Births{Exists: m.shows(h, &own), Own: own.born}
	if births.Exists {
		births.Last = own.born
		return births, m.Tx.Err()
	}
	m.walk(h.gaps, span{from: atFirst + prefix, to: own.at}, true, func(e *entry) bool {
		shown := m.shows(h, e)
		if shown {
			births.Last = e.born
		}
		return !shown
	})
	return births, m.Tx.Err()
}
