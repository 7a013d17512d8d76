package overlay

import (
	"bytes"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Range is what a scan of a map visits: the keys with a prefix, which From has too. Those are the ones from that key on or,
// descending, those below it.
type Range struct {
	Prefix, From []byte
	Descending   bool
}

var scanOrders = sync.Pool{New: func() any { return new(scanOrder) }}

// Scan is a scan of the records in r, with o laid on top, and on top of that each list of later writes.
func (o Overlay) Scan(records Scan, r Range, fn func(key []byte, r vnodes.Record) bool, later ...[]storage.Write) error {
	above := scanOrders.Get().(*scanOrder)
	defer scanOrders.Put(above)
	defer above.reset()
	above.logged = o
	for _, writes := range later {
		above.later = append(above.later, writes...)
	}
	above.prefix = append(above.prefix, r.Prefix...)
	return above.begin(r.From, r.Descending).merge(0, records, r.From, fn)
}

// scanOrder is the writes that lie on top of the records, in the order of a scan. Of each key the last write counts.
// Most scans end after a few records, so the writes stay encoded and in a heap until a scan reaches them.
type scanOrder struct {
	logged Overlay
	later  []storage.Write // a copy, since a scan's callback may write
	prefix []byte          // of the keys that the scan visits
	sign   int             // -1 if descending

	sorted []keyedWrite // the first ones
	heap   []keyedWrite // the others
}

type keyedWrite struct {
	key      []byte
	position int // in logged, followed by later
}

// begin takes the writes that a scan from a key on visits.
func (o *scanOrder) begin(from []byte, descending bool) *scanOrder {
	o.sign = 1
	if descending {
		o.sign = -1
	}
	o.heap = slices.Grow(o.heap, len(o.logged)+len(o.later))
	add := func(key []byte, position int) {
		if !bytes.HasPrefix(key, o.prefix) {
			return
		}
		if len(from) == 0 || (bytes.Compare(key, from) < 0) == descending {
			o.heap = append(o.heap, keyedWrite{key, position})
		}
	}
	for i := range o.logged {
		add(o.logged[i].Key(), i)
	}
	for i := range o.later {
		add(o.later[i].Key, len(o.logged)+i)
	}
	for i := len(o.heap)/2 - 1; i >= 0; i-- {
		o.sink(i)
	}
	return o
}

// reset empties o, and keeps its memory.
func (o *scanOrder) reset() {
	clear(o.later)
	clear(o.sorted)
	clear(o.heap)
	*o = scanOrder{later: o.later[:0], prefix: o.prefix[:0], sorted: o.sorted[:0], heap: o.heap[:0]}
}

func (o *scanOrder) precedes(a, b *keyedWrite) bool {
	if order := o.sign * bytes.Compare(a.key, b.key); order != 0 {
		return order < 0
	}
	return a.position > b.position
}

// sink moves element i of the heap down to its place.
func (o *scanOrder) sink(i int) {
	h := o.heap
	for child := 2*i + 1; child < len(h); child = 2*i + 1 {
		if child+1 < len(h) && o.precedes(&h[child+1], &h[child]) {
			child++
		}
		if !o.precedes(&h[child], &h[i]) {
			return
		}
		h[i], h[child] = h[child], h[i]
		i = child
	}
}

// key returns key number i; nil if there are not so many.
func (o *scanOrder) key(i int) []byte {
	for i >= len(o.sorted) {
		if len(o.heap) == 0 {
			return nil
		}
		first, last := o.heap[0], len(o.heap)-1
		o.heap[0] = o.heap[last]
		o.heap = slices.Delete(o.heap, last, last+1)
		o.sink(0)
		if n := len(o.sorted); n == 0 || !bytes.Equal(o.sorted[n-1].key, first.key) {
			o.sorted = append(o.sorted, first)
		}
	}
	return o.sorted[i].key
}

// record returns the record under a key whose number is known to exist.
func (o *scanOrder) record(i int) vnodes.Record {
	at := o.sorted[i].position
	if at < len(o.logged) {
		return o.logged[at].record()
	}
	return o.later[at-len(o.logged)].Record
}

// seek returns the number of the first key that is not below from. o ascends.
func (o *scanOrder) seek(from []byte) int {
	i, _ := slices.BinarySearchFunc(o.sorted, from, func(w keyedWrite, from []byte) int { return bytes.Compare(w.key, from) })
	for o.key(i) != nil && bytes.Compare(o.key(i), from) < 0 {
		i++
	}
	return i
}

// merge is a scan of the records from a key on, with the writes from number next on laid on top.
func (o *scanOrder) merge(next int, records Scan, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	if o.key(next) == nil {
		return records(from, fn)
	}
	m := &mergedScan{above: o, next: next, fn: fn, more: true}
	err := records(from, m.visitStored)
	for err == nil && m.more && o.key(m.next) != nil {
		m.visitNext()
	}
	return err
}

// mergedScan is the state of merge.
type mergedScan struct {
	above *scanOrder
	next  int
	fn    func(key []byte, r vnodes.Record) bool
	more  bool
}

func (m *mergedScan) visitNext() {
	m.more = m.fn(m.above.key(m.next), m.above.record(m.next))
	m.next++
}

func (m *mergedScan) visitStored(key []byte, r vnodes.Record) bool {
	for m.above.key(m.next) != nil {
		order := m.above.sign * bytes.Compare(m.above.key(m.next), key)
		if order > 0 {
			break
		}
		m.visitNext()
		if order == 0 || !m.more {
			return m.more
		}
	}
	m.more = m.fn(key, r)
	return m.more
}
