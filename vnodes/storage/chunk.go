package storage

import "github.com/ringcore/ringcore/vnodes"

// A chunk is full with this many records or bytes, whichever comes first; one
// record is always taken.
const (
	chunkRecords = 256
	chunkBytes   = 256 << 10
)

// chunk is a copy of consecutive records, so that a scan's callback runs without locks.
type chunk struct {
	buf   []byte // what the items' slices point to
	items []Write
	last  []byte // key of the last record
	more  bool   // the chunk was full before the records ended

	excerpts  [2]excerpt // buffers for a diskStore's memtables
	unflushed int        // how many of their records the last chunk took; the next copies about as many
}

func (c *chunk) reset() {
	clear(c.items)
	c.buf, c.items, c.last, c.more = c.buf[:0], c.items[:0], nil, false
}

// add copies r, the record under key, into c. It returns false, and takes
// nothing, if c is full.
func (c *chunk) add(key []byte, r *vnodes.Record) bool {
	if len(c.items) == chunkRecords || len(c.buf) >= chunkBytes {
		c.more = true
		return false
	}
	r.Value = c.copy(r.Value)
	c.last = c.copy(key)
	c.items = append(c.items, Write{Key: c.last, Record: *r})
	return true
}

// copy copies b into c. Earlier slices stay valid when buf grows.
func (c *chunk) copy(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	start := len(c.buf)
	c.buf = append(c.buf, b...)
	return c.buf[start:len(c.buf):len(c.buf)]
}

// ascend implements Store.Ascend with fill, which fills an empty chunk starting at a key.
func ascend(from []byte, fill func(c *chunk, from []byte) error, fn func(key []byte, r vnodes.Record) bool) error {
	c := chunk{unflushed: chunkRecords}
	var next []byte
	for {
		c.reset()
		if err := fill(&c, from); err != nil {
			return err
		}
		// Computed first, because fn may change the slices.
		next = append(append(next[:0], c.last...), 0)
		for i := range c.items {
			if !fn(c.items[i].Key, c.items[i].Record) {
				return nil
			}
		}
		if !c.more {
			return nil
		}
		from = next
	}
}
