package storage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// A memtable's key order is kept in sorted runs. New keys form a new run, which is merged with
// the previous one while that is less than twice as long. Each key is thus merged O(log n) times,
// however often the memtable is scanned.

// ordered reports whether the runs hold all keys.
func (t *memtable) ordered() bool {
	n := 0
	if t != nil {
		n = len(t.keys)
		for _, r := range t.runs {
			n -= len(r)
		}
	}
	return n == 0
}

// sortBatch is how many keys are put in order under one lock.
const sortBatch = 8192

// order adds up to sortBatch new keys to the runs.
func (t *memtable) order() {
	have := 0
	for _, r := range t.runs {
		have += len(r)
	}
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
func (t *memtable) sorted(from, to int) []uint32 {
	type item struct {
		head   uint64
		number uint32
	}
	items := make([]item, to-from)
	common := t.commonPrefix(from, to)
	for i := range items {
		items[i] = item{keyHead(t.key(uint32(from + i))[common:]), uint32(from + i)}
	}
	slices.SortFunc(items, func(a, b item) int {
		if c := cmp.Compare(a.head, b.head); c != 0 {
			return c
		}
		return bytes.Compare(t.key(a.number)[common:], t.key(b.number)[common:])
	})
	run := make([]uint32, len(items))
	for i := range items {
		run[i] = items[i].number
	}
	return run
}

// commonPrefix returns the length of the prefix shared by the keys numbered [from, to).
func (t *memtable) commonPrefix(from, to int) int {
	first := t.key(uint32(from))
	n := len(first)
	for number := from + 1; number < to && n > 0; number++ {
		key := t.key(uint32(number))
		n = min(n, len(key))
		for n > 0 && !bytes.Equal(key[:n], first[:n]) {
			n--
		}
	}
	return n
}

// keyHead returns the first eight bytes of key, padded with zeros.
func keyHead(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var b [8]byte
	copy(b[:], key)
	return binary.BigEndian.Uint64(b[:])
}

func (t *memtable) mergeRuns(a, b []uint32) []uint32 {
	merged := make([]uint32, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if bytes.Compare(t.key(a[0]), t.key(b[0])) < 0 {
			merged, a = append(merged, a[0]), a[1:]
		} else {
			merged, b = append(merged, b[0]), b[1:]
		}
	}
	return append(append(merged, a...), b...)
}

// storedRecord is a copy of a version's stored form with its key.
type storedRecord struct{ key, stored []byte }

// excerpt is a sorted copy of a range of a memtable. If it is truncated, more records follow.
type excerpt struct {
	items     []storedRecord
	buf       []byte // backs items
	truncated bool
}

// read replaces p with t's durable versions from key on: about most of them, and a chunk's bytes. t must
// be ordered.
func (p *excerpt) read(t *memtable, key []byte, durable wal.Position, most int) {
	p.items, p.buf, p.truncated = p.items[:0], p.buf[:0], false
	if t == nil {
		return
	}
	heads := make([][]uint32, 0, len(t.runs))
	for _, r := range t.runs {
		i, _ := slices.BinarySearchFunc(r, key, func(number uint32, key []byte) int {
			return bytes.Compare(t.key(number), key)
		})
		heads = append(heads, r[i:])
	}
	for {
		number, ok := t.pop(heads)
		if !ok {
			return
		}
		v, durably := t.durableVersion(t.newest(number), durable)
		if !durably {
			continue
		}
		if len(p.items) > most || len(p.buf) > chunkBytes {
			p.truncated = true
			return
		}
		start := len(p.buf)
		p.buf = append(append(p.buf, v.key...), v.stored...)
		middle := start + len(v.key)
		p.items = append(p.items, storedRecord{p.buf[start:middle:middle], p.buf[middle:len(p.buf):len(p.buf)]})
	}
}

// pop removes the smallest key from the runs; false if they are empty.
func (t *memtable) pop(heads [][]uint32) (uint32, bool) {
	first := -1
	for i, h := range heads {
		if len(h) > 0 && (first < 0 || bytes.Compare(t.key(h[0]), t.key(heads[first][0])) < 0) {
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

// mergeExcerpts merges both up to the first truncation; newer wins on equal keys. The result
// shares their memory.
func mergeExcerpts(newer, older *excerpt) excerpt {
	a, b := newer.upTo(older), older.upTo(newer)
	if len(b) == 0 {
		return excerpt{items: a, truncated: newer.truncated || older.truncated}
	}
	merged := make([]storedRecord, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		switch c := bytes.Compare(a[0].key, b[0].key); {
		case c < 0:
			merged, a = append(merged, a[0]), a[1:]
		case c > 0:
			merged, b = append(merged, b[0]), b[1:]
		default:
			merged, a, b = append(merged, a[0]), a[1:], b[1:]
		}
	}
	return excerpt{items: append(append(merged, a...), b...), truncated: newer.truncated || older.truncated}
}

// upTo returns the records of p up to where other is truncated.
func (p *excerpt) upTo(other *excerpt) []storedRecord {
	if !other.truncated {
		return p.items
	}
	last := other.items[len(other.items)-1].key
	i, found := slices.BinarySearchFunc(p.items, last, func(k storedRecord, last []byte) int { return bytes.Compare(k.key, last) })
	if found {
		i++
	}
	return p.items[:i]
}
