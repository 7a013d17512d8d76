package memtable

import (
	"bytes"
	"slices"

	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// Item is a copy of a version's stored form with its key.
type Item struct{ Key, Stored []byte }

// Excerpt is a sorted copy of a range of a table. If it is truncated, more records follow.
type Excerpt struct {
	Items     []Item
	buf       []byte // backs Items
	Truncated bool
	direction record.Direction
}

// Read replaces p with t's durable versions from key on, while their keys have the prefix: about most of them, and
// about size bytes. t must be ordered, or nil.
func (p *Excerpt) Read(t *Table, prefix, key []byte, d record.Direction, durable wal.Position, most, size int) {
	p.Items = p.Items[:0]
	p.buf = p.buf[:0]
	p.Truncated = false
	p.direction = d
	if t == nil {
		return
	}
	heads := make([][]uint32, 0, 16) // on the stack
	for _, r := range t.runs {
		i, _ := slices.BinarySearchFunc(r, key, func(number uint32, key []byte) int {
			return bytes.Compare(t.Key(number), key)
		})
		if d == record.Ascending {
			r = r[i:]
		} else if len(key) > 0 {
			r = r[:i]
		}
		heads = append(heads, r)
	}
	for {
		number, ok := t.pop(heads, d)
		if !ok || !bytes.HasPrefix(t.Key(number), prefix) {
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

// pop removes the next key in direction d from the runs; false if they are empty.
func (t *Table) pop(heads [][]uint32, d record.Direction) (number uint32, ok bool) {
	first := -1
	var rest []uint32
	for i, h := range heads {
		if len(h) == 0 {
			continue
		}
		next, others := h[0], h[1:]
		if d == record.Descending {
			next, others = h[len(h)-1], h[:len(h)-1]
		}
		if first < 0 || d.Compare(t.Key(next), t.Key(number)) < 0 {
			first = i
			number = next
			rest = others
		}
	}
	if first < 0 {
		return 0, false
	}
	heads[first] = rest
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
		switch c := newer.direction.Compare(a[0].Key, b[0].Key); {
		case c < 0:
			merged = append(merged, a[0])
			a = a[1:]
		case c > 0:
			merged = append(merged, b[0])
			b = b[1:]
		default:
			merged = append(merged, a[0])
			a = a[1:]
			b = b[1:]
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
	i, found := slices.BinarySearchFunc(p.Items, last, func(k Item, last []byte) int { return p.direction.Compare(k.Key, last) })
	if found {
		i++
	}
	return p.Items[:i]
}
