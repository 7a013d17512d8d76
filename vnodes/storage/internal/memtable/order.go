package memtable

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// A table's key order is kept in sorted runs. New keys form a new run, which is merged with
// the previous one while that is less than twice as long. Each key is thus merged O(log n) times,
// however often the table is scanned.

// Ordered reports whether the runs hold all keys.
func (t *Table) Ordered() bool { return t.inRuns() == len(t.keys) }

func (t *Table) inRuns() (n int) {
	for _, r := range t.runs {
		n += len(r)
	}
	return n
}

// Sorted returns all key numbers in key order. It only reads t.
func (t *Table) Sorted() []uint32 { return t.sorted(0, len(t.keys)) }

// SetOrder makes t ordered, with the result of Sorted.
func (t *Table) SetOrder(sorted []uint32) { t.runs = [][]uint32{sorted} }

// sortBatch is how many keys are put in order under one lock.
const sortBatch = 8192

// Order adds up to sortBatch new keys to the runs.
func (t *Table) Order() {
	have := t.inRuns()
	if have == len(t.keys) {
		return
	}
	run := t.sorted(have, min(have+sortBatch, len(t.keys)))
	for n := len(t.runs); n > 0 && len(t.runs[n-1]) < 2*len(run); n-- {
		run = t.mergeRuns(t.runs[n-1], run)
		t.runs = t.runs[:n-1]
	}
	t.runs = append(t.runs, run)
}

// sorted returns the key numbers in [from, to), sorted by key. To avoid cache misses it first
// compares a copy of the eight bytes after the common prefix.
func (t *Table) sorted(from, to int) []uint32 {
	type item struct {
		head   uint64
		number uint32
	}
	items := make([]item, to-from)
	common := t.commonPrefix(from, to)
	for i := range items {
		items[i] = item{record.KeyHead(t.Key(uint32(from + i))[common:]), uint32(from + i)}
	}
	slices.SortFunc(items, func(a, b item) int {
		if c := cmp.Compare(a.head, b.head); c != 0 {
			return c
		}
		return bytes.Compare(t.Key(a.number)[common:], t.Key(b.number)[common:])
	})
	run := make([]uint32, len(items))
	for i := range items {
		run[i] = items[i].number
	}
	return run
}

// commonPrefix returns the length of the prefix shared by the keys numbered [from, to).
func (t *Table) commonPrefix(from, to int) int {
	first := t.Key(uint32(from))
	n := len(first)
	for number := from + 1; number < to && n > 0; number++ {
		key := t.Key(uint32(number))
		n = min(n, len(key))
		for n > 0 && !bytes.Equal(key[:n], first[:n]) {
			n--
		}
	}
	return n
}

func (t *Table) mergeRuns(a, b []uint32) []uint32 {
	merged := make([]uint32, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if bytes.Compare(t.Key(a[0]), t.Key(b[0])) < 0 {
			merged = append(merged, a[0])
			a = a[1:]
		} else {
			merged = append(merged, b[0])
			b = b[1:]
		}
	}
	return append(append(merged, a...), b...)
}
