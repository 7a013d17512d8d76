package memtable

import (
	"bytes"
	"slices"

	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// Item is a copy of a version's stored form with its key.
type Item struct{ Key, Stored []byte }

// Excerpt is a sorted copy of a range of a table. If it is truncated, more records follow.
type Excerpt struct {
	Items     []Item
	buf       []byte // backs Items
	Truncated bool
}

// Read replaces p with t's durable versions from key on: about most of them, and about size bytes. t must
// be ordered, or nil.
func (p *Excerpt) Read(t *Table, key []byte, durable wal.Position, most, size int) {
	p.Items, p.buf, p.Truncated = p.Items[:0], p.buf[:0], false
	if t == nil {
		return
	}
	heads := make([][]uint32, 0, len(t.runs))
	for _, r := range t.runs {
		i, _ := slices.BinarySearchFunc(r, key, func(number uint32, key []byte) int {
			return bytes.Compare(t.Key(number), key)
		})
		heads = append(heads, r[i:])
	}
	for {
		number, ok := t.pop(heads)
		if !ok {
			return
		}
		v, durably := t.durableVersion(t.Newest(number), durable)
		if !durably {
			continue
		}
		if len(p.Items) > most || len(p.buf) > size {
			p.Truncated = true
			return
		}
		start := len(p.buf)
		p.buf = append(append(p.buf, v.Key...), v.Stored...)
		middle := start + len(v.Key)
		p.Items = append(p.Items, Item{p.buf[start:middle:middle], p.buf[middle:len(p.buf):len(p.buf)]})
	}
}

// pop removes the smallest key from the runs; false if they are empty.
func (t *Table) pop(heads [][]uint32) (uint32, bool) {
	first := -1
	for i, h := range heads {
		if len(h) > 0 && (first < 0 || bytes.Compare(t.Key(h[0]), t.Key(heads[first][0])) < 0) {
			first = i
		}
	}
	if first < 0 {
		return 0, false
	}
	number := heads[first][0]
	heads[first] = heads[first][1:]
	return number, true
}

// Merge merges both up to the first truncation; newer wins on equal keys. The result
// shares their memory.
func Merge(newer, older *Excerpt) Excerpt {
	a, b := newer.upTo(older), older.upTo(newer)
	if len(b) == 0 {
		return Excerpt{Items: a, Truncated: newer.Truncated || older.Truncated}
	}
	merged := make([]Item, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		switch c := bytes.Compare(a[0].Key, b[0].Key); {
		case c < 0:
			merged, a = append(merged, a[0]), a[1:]
		case c > 0:
			merged, b = append(merged, b[0]), b[1:]
		default:
			merged, a, b = append(merged, a[0]), a[1:], b[1:]
		}
	}
	return Excerpt{Items: append(append(merged, a...), b...), Truncated: newer.Truncated || older.Truncated}
}

// upTo returns the records of p up to where other is truncated.
func (p *Excerpt) upTo(other *Excerpt) []Item {
	if !other.Truncated {
		return p.Items
	}
	last := other.Items[len(other.Items)-1].Key
	i, found := slices.BinarySearchFunc(p.Items, last, func(k Item, last []byte) int { return bytes.Compare(k.Key, last) })
	if found {
		i++
	}
	return p.Items[:i]
}
