package maps

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// span is the positions from from up to to.
type span struct {
	from, to string
	n        uint64 // of a purge, its generation; of a gap, about how many records it covers
}

// between is the span of a range of keys. An empty to is the end of the map.
func between(from, to []byte) span {
	if len(to) == 0 {
		return span{from: atFirst + string(from), to: atEnd}
	}
	return span{from: atFirst + string(from), to: atFirst + string(to)}
}

// after is the position that follows at.
func after(at string) string { return at + "\x00" }

func (s span) has(at string) bool { return s.from <= at && at < s.to }

// without returns the parts of s outside the gaps, in the order of a scan.
func (s span) without(gaps []span, descending bool) (parts []span) {
	for _, g := range gaps {
		if to := min(g.from, s.to); s.from < to {
			parts = append(parts, span{from: s.from, to: to})
		}
		s.from = max(s.from, g.to)
	}
	if s.from < s.to {
		parts = append(parts, s)
	}
	if descending {
		slices.Reverse(parts)
	}
	return parts
}

// header describes a map's deleted records. Only a map with many of those has one.
//
// A purge is a deleted range whose records the map's chore has yet to remove. Each raises the generation, and spares
// the entries written since. The first generation is the time in nanoseconds, so those of an earlier header mean
// nothing to a later one.
//
// A gap is a range in which all records are deleted, and which scans therefore skip: tombstones stay for hours. Any
// gap may be forgotten. A write into one splits it.
//
//	uvarint generation | uvarint due | purges | gaps    each list: uvarint count, then from | to | uvarint n
type header struct {
	generation uint64
	due        uint64 // of the map's chore
	purges     []span // oldest first
	gaps       []span // in order, and disjoint
}

const (
	minGap      = 32      // fewer records are not worth a gap
	maxGaps     = 16      // the smallest go first
	gapSearch   = 512     // records that a deletion looks at on either side
	purgeWeight = 1 << 16 // stands for the unknown number of records in a purge
)

// fields reads a value of a map's record. The first failure sticks.
type fields struct {
	rest []byte
	err  error
}

func (f *fields) number() uint64 {
	n, size := binary.Uvarint(f.rest)
	if size <= 0 {
		f.err = errDamaged
		return 0
	}
	f.rest = f.rest[size:]
	return n
}

func (f *fields) text() string {
	b, rest, ok := wire.CutBytes(f.rest)
	f.rest = rest
	if !ok {
		f.err = errDamaged
	}
	return string(b)
}

func (f *fields) spans() (all []span) {
	for n := f.number(); n > 0 && f.err == nil; n-- {
		all = append(all, span{f.text(), f.text(), f.number()})
	}
	return all
}

func parseHeader(value []byte) (*header, error) {
	f := fields{rest: value}
	h := &header{f.number(), f.number(), f.spans(), f.spans()}
	return h, f.err
}

// header reads the map's header; an empty one if there is none.
func (m *Map) header() *header { return new(m.readHeader()) } // inlined, so that most callers allocate nothing

func (m *Map) readHeader() header {
	if m.headless {
		return header{}
	}
	value, ok := m.Tx.Get(m.briefKey(atHeader))
	if !ok {
		m.headless = m.Exclusive
		return header{}
	}
	h, err := parseHeader(value)
	m.Tx.Fail(err)
	return *h
}

// save stores h, and sees to it that the map's chore is due: at once if there are purges.
func (m *Map) save(h *header) {
	m.headless = false
	was := h.due
	now := m.Tx.Now()
	h.due = cmp.Or(was, hidden.Time(now.Add(tidyEvery)))
	if len(h.purges) > 0 {
		h.due = min(h.due, hidden.Time(now))
	}
	m.moveChore(atHeader, was, h.due)
	b := binary.AppendUvarint(binary.AppendUvarint(nil, h.generation), h.due)
	for _, spans := range [][]span{h.purges, h.gaps} {
		b = binary.AppendUvarint(b, uint64(len(spans)))
		for _, s := range spans {
			b = binary.AppendUvarint(wire.AppendString(wire.AppendString(b, s.from), s.to), s.n)
		}
	}
	m.Tx.Put(m.key(atHeader), b)
}

// deleted reports whether e is a tombstone, or waits to become one.
func (h *header) deleted(e *entry) bool {
	return e.tombstone || slices.ContainsFunc(h.purges, func(c span) bool {
		return c.has(e.at) && (e.origin < c.n || e.origin > h.generation)
	})
}

// sampled picks the deletions that look for a gap, one in minGap.
func sampled(at string) bool { return crc32.ChecksumIEEE([]byte(at))%minGap == 0 }

// noteGap widens a span of deleted records over its deleted neighbours, and saves h with that gap if it is large.
func (m *Map) noteGap(h *header, gap span) {
	dead := span{from: atFirst, to: atEnd} // the walks narrow it until no entry lies in it
	seen := 0
	// widen adds e to the gap, and reports whether it could.
	widen := func(e *entry) bool {
		seen++
		if seen > gapSearch || !h.deleted(e) {
			return false
		}
		gap = span{min(gap.from, e.at), max(gap.to, after(e.at)), gap.n + 1}
		return true
	}
	m.walk(h.gaps, span{from: atFirst, to: gap.from}, true, func(e *entry) bool {
		widened := widen(e)
		if !widened {
			dead.from = after(e.at)
		}
		return widened
	})
	seen = 0
	m.walk(h.gaps, span{from: gap.to, to: atEnd}, false, func(e *entry) bool {
		widened := widen(e)
		if !widened {
			dead.to = e.at
		}
		return widened
	})
	var others []span
	for _, g := range h.gaps {
		if g.to > dead.from && g.from < dead.to {
			gap = span{min(gap.from, g.from), max(gap.to, g.to), gap.n + g.n}
		} else {
			others = append(others, g)
		}
	}
	if gap.n >= minGap {
		h.setGaps(append(others, gap))
		m.save(h)
	}
}

// fill takes a position out of the gaps, and reports whether it was in one.
func (h *header) fill(at string) bool {
	i := slices.IndexFunc(h.gaps, func(g span) bool { return g.has(at) })
	if i >= 0 {
		g := h.gaps[i]
		h.setGaps(slices.Concat(h.gaps[:i], h.gaps[i+1:], []span{{g.from, at, g.n / 2}, {after(at), g.to, g.n / 2}}))
	}
	return i >= 0
}

// setGaps keeps those of the gaps that are worth it.
func (h *header) setGaps(gaps []span) {
	gaps = slices.DeleteFunc(gaps, func(g span) bool { return g.from >= g.to || g.n < minGap })
	slices.SortStableFunc(gaps, func(a, b span) int { return cmp.Compare(b.n, a.n) })
	h.gaps = gaps[:min(len(gaps), maxGaps)]
	slices.SortFunc(h.gaps, func(a, b span) int { return strings.Compare(a.from, b.from) })
}

// IsHeader reports whether key belongs to a map's header. Deletions write that too, so a full disk must take it.
func IsHeader(key []byte) bool {
	if !hidden.Is(key) || key[len(key)-1] != atHeader[0] {
		return false
	}
	_, at, ok := parseKey(key)
	return ok && at == atHeader
}
