package maps

import (
	"bytes"
	"slices"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// This file selects owners (the keys to which maps belong) by their value in a column, in one pass over the records.
//
// A coverage query must yield keys in order, but records are sorted by the length of their owner's key first, so "b" comes
// before "aa". A seek for each key would restore the order, at ten times the cost of a sequential read. Instead, the owners of
// one length form a stripe, which is in order. Select reads each stripe in steps, and merges the stripes. It keeps only one
// step's keys in memory for each stripe.

const (
	// A step ends at the next owner once it has read stepBytes, or has found its share of keys. The share begins small,
	// since the caller may want only one page, and doubles with each step.
	stepBytes  = 256 << 10
	firstShare = 8
	lastShare  = 128

	// After this much of one owner's records, such as a long journal, a seek past them is cheaper than reading on.
	ownerRecords = 16
	ownerBytes   = 8 << 10
)

// Select calls visit with each owner whose value is wanted, in key order and beginning at from, until visit returns false. It
// also visits the last owner of each step, wanted or not, so that the caller sees how far a long search has come. The function
// wanted gets nil for a value that does not parse.
func (c Column) Select(records Records, from []byte, wanted func(value []byte) bool, visit func(owner []byte, wanted bool) bool) error {
	s := selection{Column: c, records: records, wanted: wanted}
	if err := s.openStripes(from); err != nil {
		return err
	}
	for len(s.stripes) > 0 {
		first := s.stripes[0]
		s.stripes = slices.Delete(s.stripes, 0, 1)
		if !visit(first.found[0].owner, first.found[0].wanted) {
			return nil
		}
		first.found = first.found[1:]
		if err := s.queue(first); err != nil {
			return err
		}
	}
	return nil
}

// selection is one call of Select.
type selection struct {
	Column
	records Records
	wanted  func(value []byte) bool
	stripes []*stripe // those with owners still to visit, sorted by the next such owner
}

// stripe is the owners whose keys have one length.
type stripe struct {
	prefix []byte  // of their records
	next   []byte  // where the scan goes on; nil at the end
	share  int     // of the next step
	found  []found // by the last step, and not yet visited
}

type found struct {
	owner  []byte
	wanted bool
}

func (s *selection) openStripes(from []byte) error {
	for at := s.prefix; s.Spans(at); {
		var first []byte
		err := s.records.Scan(s.prefix, at, false, func(key []byte, _ vnodes.Record) bool {
			first = bytes.Clone(key)
			return false
		})
		if first == nil || err != nil {
			return err
		}
		o, _, ok := hidden.ParseOwner(first[len(allMaps):])
		if !ok {
			return errDamaged
		}
		prefix := runPrefix(o)
		next := slices.Concat(prefix, from)
		if len(from) > len(o.Key) {
			next = behind(slices.Concat(prefix, from[:len(o.Key)]))
		}
		if err := s.queue(&stripe{prefix: prefix, next: next, share: firstShare}); err != nil {
			return err
		}
		at = behind(prefix)
	}
	return nil
}

// queue gives a stripe its place in the merge, unless it has no more owners.
func (s *selection) queue(st *stripe) error {
	if len(st.found) == 0 {
		if err := s.step(st); err != nil || len(st.found) == 0 {
			return err
		}
	}
	i, _ := slices.BinarySearchFunc(s.stripes, st, func(a, b *stripe) int { return bytes.Compare(a.found[0].owner, b.found[0].owner) })
	s.stripes = slices.Insert(s.stripes, i, st)
	return nil
}

// step reads the next part of a stripe. It adds at least one owner to st.found, unless it reaches the stripe's end.
func (s *selection) step(st *stripe) error {
	r := stepReader{selection: s, stripe: st}
	for !r.ended && bytes.HasPrefix(st.next, st.prefix) {
		from := st.next
		st.next = nil
		if err := s.records.Scan(st.prefix, from, false, r.read); err != nil {
			return err
		}
	}
	st.share = min(2*st.share, lastShare)
	return r.err
}

// stepReader is the state of one step.
type stepReader struct {
	*selection
	stripe *stripe
	size   int // of all that it has read
	ended  bool
	err    error

	// The owner that it is reading.
	owner                   []byte
	isFound                 bool
	recordsRead, sizeBefore int
}

// read takes the next record. It returns false to end the step, or to seek.
func (r *stepReader) read(key []byte, record vnodes.Record) bool {
	st := r.stripe
	o, rest, ok := hidden.ParseOwner(key[len(allMaps):])
	if !ok {
		r.err = errDamaged
		return false
	}
	if !bytes.Equal(o.Key, r.owner) {
		if r.size >= stepBytes || len(st.found) >= st.share {
			r.endBefore(key)
			return false
		}
		r.owner = append(r.owner[:0], o.Key...)
		r.isFound = false
		r.recordsRead = 0
		r.sizeBefore = r.size
	}
	if bytes.Equal(rest, r.suffix) && !record.Deleted() && r.wanted(r.Value(&record)) {
		st.found = append(st.found, found{owner: bytes.Clone(o.Key), wanted: true})
		r.isFound = true
	}
	r.size += len(key) + len(record.Value)
	r.recordsRead++
	if r.recordsRead >= ownerRecords || r.size-r.sizeBefore >= ownerBytes {
		st.next = r.After(key)
		return false
	}
	return true
}

func (r *stepReader) endBefore(key []byte) {
	r.ended = true
	r.stripe.next = bytes.Clone(key)
	if !r.isFound {
		r.stripe.found = append(r.stripe.found, found{owner: r.owner})
	}
}
