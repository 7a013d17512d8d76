package transfer

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Chunker gathers records in the form of a chunk's body (see AppendWrites), and
// flushes them when they are many. Nothing is allocated for a record: the body is
// used again when flush has returned.
type Chunker struct {
	Limit int
	Flush func(*Chunker) error
	Turns *env.Pacer      // paces the work; nil if writers are waiting
	Ctx   context.Context // of waiting for a turn

	buf     []byte // room for the count, then the writes
	Last    []byte // key of the last record
	Records int
	Bytes   int // of keys and values
	err     error

	inTurn bool
	began  time.Time // of the turn
}

// bulkSource weighs a source's work for the pacer: its targets work while it rests.
const bulkSource = 2

// Add has the shape of Store.Ascend's callback; false after an error.
func (o *Chunker) Add(key []byte, r vnodes.Record) bool {
	if o.Turns != nil && !o.inTurn {
		if o.began, o.inTurn = o.Turns.Begin(o.Ctx); !o.inTurn {
			o.err = o.Ctx.Err()
			return false
		}
	}
	if len(o.buf) == 0 {
		o.buf = append(o.buf[:0], make([]byte, binary.MaxVarintLen64)...)
	}
	o.buf = storage.AppendWrite(o.buf, key, &r)
	o.Last = append(o.Last[:0], key...)
	o.Records++
	o.Bytes += len(key) + len(r.Value)
	if o.Bytes+64*o.Records >= o.Limit { // about what they take in memory at the other side
		o.out()
	}
	return o.err == nil
}

// Body is the encoded chunk, which may have no records.
func (o *Chunker) Body() []byte {
	if o.Records == 0 {
		return storage.AppendWrites(nil, nil)
	}
	var count [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(count[:], uint64(o.Records))
	b := o.buf[binary.MaxVarintLen64-n:]
	copy(b, count[:n])
	return b
}

func (o *Chunker) out() {
	if o.inTurn { // sending may block, so it is outside the turn
		o.Turns.End(o.Ctx, bulkSource*time.Since(o.began))
		o.inTurn = false
	}
	if o.err == nil && o.Records > 0 {
		o.err = o.Flush(o)
	}
	o.buf, o.Records, o.Bytes = o.buf[:0], 0, 0
}

// End flushes the rest and returns the first error. It must be called.
func (o *Chunker) End() error {
	o.out()
	return o.err
}
