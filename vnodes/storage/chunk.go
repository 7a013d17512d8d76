package storage

import (
	"bytes"
	"errors"
	"fmt"
	"sync"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/memtable"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// A chunk is full with this many records or bytes, whichever comes first; one
// record is always taken.
const (
	chunkRecords = 256
	chunkBytes   = 256 << 10
)

// shortChunk is the size of the first chunk of AscendShort, in records. Each further one is twice as large.
const shortChunk = 4

// shortChunkBytes is a guess at the size of those records.
const shortChunkBytes = 512

// A chunk of up to fewRecords reads only the pages that it needs.
const fewRecords = 4 * shortChunk

// chunk is a copy of consecutive records, so that a scan's callback runs without locks.
type chunk struct {
	direction record.Direction
	latest    bool   // it takes records that are not durable yet
	prefix    []byte // of all keys that it takes

	most  int    // records that it takes, up to chunkRecords
	buf   []byte // what the items' slices point to
	items []Write
	last  []byte // key of the last record
	next  []byte // where the next chunk begins
	more  bool   // the chunk was full before the records ended

	excerpts  [2]memtable.Excerpt // buffers for a diskStore's memtables
	unflushed int                 // how many of their records the last chunk took; the next copies about as many
}

func (c *chunk) reset() {
	clear(c.items)
	c.buf = c.buf[:0]
	c.items = c.items[:0]
	c.last = nil
	c.more = false
}

// add copies r, the record under key, into c. It returns false, and takes
// nothing, if c is full or key lies beyond its prefix.
func (c *chunk) add(key []byte, r *vnodes.Record) bool {
	if !bytes.HasPrefix(key, c.prefix) {
		return false
	}
	if len(c.items) == c.most || len(c.buf) >= chunkBytes {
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
	if c.buf == nil {
		c.buf = make([]byte, 0, max(len(b), shortChunkBytes))
	}
	start := len(c.buf)
	c.buf = append(c.buf, b...)
	return c.buf[start:len(c.buf):len(c.buf)]
}

// chunkSource is a Store that is scanned in chunks.
type chunkSource interface {
	// fill fills an empty chunk with records, starting at a key.
	fill(c *chunk, from []byte) error
}

// AscendShort is st.Ascend for a caller that may want only a few records, and needs no snapshot of even those.
func AscendShort(st Store, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	if s, ok := st.(chunkSource); ok {
		return chunk{most: shortChunk}.scan(s, from, fn)
	}
	return st.Ascend(from, fn)
}

// ScanOptions say how Scan differs from AscendShort.
type ScanOptions struct {
	Descending bool // it visits the keys below from, the greatest first; all keys if from is empty
	Latest     bool // it sees what Store.Latest sees, and has that method's rules for goroutines

	// PrefixLen limits the scan to the keys that begin with so many bytes of from. Without it, a scan reads several
	// records more than its caller takes, and their pages.
	PrefixLen int
}

// Scan is AscendShort with options. It supports the stores of this package, and no others.
func Scan(st Store, from []byte, o ScanOptions, fn func(key []byte, r vnodes.Record) bool) error {
	s, ok := st.(chunkSource)
	if !ok {
		return fmt.Errorf("scan a %T: %w", st, errors.ErrUnsupported)
	}
	return chunk{most: shortChunk, direction: record.Direction(o.Descending), latest: o.Latest, prefix: from[:o.PrefixLen]}.scan(s, from, fn)
}

// chunks recycles what a scan needs, except buf: a callback that keeps a slice must not see another scan's records in it.
var chunks = sync.Pool{New: func() any { return new(chunk) }}

// scan calls fn with the records of s. c describes the first chunk.
func (c chunk) scan(s chunkSource, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	reused := chunks.Get().(*chunk)
	reused.direction = c.direction
	reused.latest = c.latest
	reused.prefix = append(reused.prefix[:0], c.prefix...)
	reused.most = c.most
	err := reused.visit(s, from, fn)
	reused.reset()
	reused.buf = nil
	chunks.Put(reused)
	return err
}

func (c *chunk) visit(s chunkSource, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	c.unflushed = c.most
	for ; ; c.most = min(2*c.most, chunkRecords) {
		c.reset()
		if err := s.fill(c, from); err != nil {
			return err
		}
		// Computed first, because fn may change the slices.
		c.next = append(c.next[:0], c.last...)
		if c.direction == record.Ascending {
			c.next = append(c.next, 0)
		}
		for i := range c.items {
			if !fn(c.items[i].Key, c.items[i].Record) {
				return nil
			}
		}
		if !c.more {
			return nil
		}
		from = c.next
	}
}
