package host

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// chunker gathers records in the form of a chunk's body (see AppendWrites), and
// flushes them when they are many. Nothing is allocated for a record: the body is
// used again when flush has returned.
type chunker struct {
	limit int
	flush func(*chunker) error
	turns *pacer          // paces the work; nil if writers are waiting
	ctx   context.Context // of waiting for a turn

	buf     []byte // room for the count, then the writes
	last    []byte // key of the last record
	records int
	bytes   int // of keys and values
	err     error

	inTurn bool
	began  time.Time // of the turn
}

// add has the shape of Store.Ascend's callback; false after an error.
func (o *chunker) add(key []byte, r vnodes.Record) bool {
	if o.turns != nil && !o.inTurn {
		if o.began, o.inTurn = o.turns.begin(o.ctx); !o.inTurn {
			o.err = o.ctx.Err()
			return false
		}
	}
	if len(o.buf) == 0 {
		o.buf = append(o.buf[:0], make([]byte, binary.MaxVarintLen64)...)
	}
	o.buf = storage.AppendWrite(o.buf, key, &r)
	o.last = append(o.last[:0], key...)
	o.records++
	o.bytes += len(key) + len(r.Value)
	if o.bytes+64*o.records >= o.limit { // about what they take in memory at the other side
		o.out()
	}
	return o.err == nil
}

// body is the encoded chunk, which may have no records.
func (o *chunker) body() []byte {
	if o.records == 0 {
		return storage.AppendWrites(nil, nil)
	}
	var count [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(count[:], uint64(o.records))
	b := o.buf[binary.MaxVarintLen64-n:]
	copy(b, count[:n])
	return b
}

func (o *chunker) out() {
	if o.inTurn { // sending may block, so it is outside the turn
		o.turns.end(o.ctx, bulkSource*time.Since(o.began))
		o.inTurn = false
	}
	if o.err == nil && o.records > 0 {
		o.err = o.flush(o)
	}
	o.buf, o.records, o.bytes = o.buf[:0], 0, 0
}

// end flushes the rest and returns the first error. It must be called.
func (o *chunker) end() error {
	o.out()
	return o.err
}

// batch gathers copies of records and flushes them when they are many.
type batch struct {
	limit  int
	flush  func([]storage.Write) error
	writes []storage.Write
	size   int
	err    error
}

// add has the shape of Store.Ascend's callback; false after an error.
func (b *batch) add(key []byte, r vnodes.Record) bool {
	k := append([]byte(nil), key...)
	r.Value = append([]byte(nil), r.Value...)
	b.writes = append(b.writes, storage.Write{Key: k, Record: r})
	if b.size += len(key) + len(r.Value) + 64; b.size >= b.limit {
		b.out()
	}
	return b.err == nil
}

func (b *batch) out() {
	if b.err == nil && len(b.writes) > 0 {
		b.err = b.flush(b.writes)
	}
	b.writes, b.size = nil, 0
}

// end flushes the rest and returns the first error.
func (b *batch) end() error {
	b.out()
	return b.err
}
