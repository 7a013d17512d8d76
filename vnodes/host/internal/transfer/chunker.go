package transfer

import (
	"cmp"
	"context"
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	recordBytes = 64              // about what a record takes in the receiver's memory, besides key and value
	bulkBytes   = 4 << 10         // the size from which a chunk needs a turn of the pacer
	workPerRest = 2               // while requests arrive, either end of a transfer works this many times as long as it rests
	keepAlive   = 2 * time.Second // after this long a scan that selects few records sends what it has
)

// Records is what a Scan reads: a store, or a part of one.
type Records interface {
	Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error
}

// Scan sends a slot: it calls send with chunks of st's durable records, in key order from a key on. It reads them as
// bulk work. keep selects the records, unless it is nil; a chunk may be empty then.
func Scan(ctx context.Context, e *env.Env, st Records, from []byte, keep func(key []byte, r *vnodes.Record) bool, send func(*Chunker) error) error {
	var began time.Time
	inTurn, skipped, sent := false, 0, time.Now()
	rest := func() {
		if inTurn {
			e.Pacer.End(ctx, time.Since(began)/workPerRest)
		}
		inTurn, skipped = false, 0
	}
	out := Chunker{Limit: e.Config.ChunkBytes, Flush: func(o *Chunker) error {
		rest() // sending may block
		sent = time.Now()
		return send(o)
	}}
	var r vnodes.Record // on the heap, once
	err := st.Ascend(from, func(key []byte, next vnodes.Record) bool {
		if !inTurn {
			if began, inTurn = e.Pacer.Begin(ctx); !inTurn {
				return false
			}
		}
		if r = next; keep == nil || keep(key, &r) {
			return out.Add(key, r)
		}
		if skipped += len(key) + len(r.Value) + recordBytes; skipped < out.Limit {
			return true
		}
		rest()
		return time.Since(sent) < keepAlive || out.flush()
	})
	rest()
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	return out.End()
}

// BusyFlag is what the chunks of a Scan carry while requests arrive at its node.
func BusyFlag(e *env.Env) wire.Flags {
	if e.Pacer.Busy.Load() {
		return wire.FlagBusy
	}
	return 0
}

// InTurn calls take, which writes the chunk f into a staging file, as bulk work; false if ctx has ended.
func InTurn(ctx context.Context, e *env.Env, f *wire.Frame, take func()) bool {
	if len(f.Body) < bulkBytes {
		take()
		return true
	}
	began, ok := e.Pacer.Begin(ctx)
	if !ok {
		return false
	}
	if f.Flags&wire.FlagBusy != 0 {
		e.Pacer.Told.Store(true)
	}
	take()
	e.Pacer.End(ctx, time.Since(began)/workPerRest)
	return true
}

// Chunker gathers records in the form of a chunk's body (see AppendWrites), and
// flushes them when they are many. Nothing is allocated for a record: the body is
// used again when flush has returned.
type Chunker struct {
	Limit int
	Flush func(*Chunker) error

	buf     []byte // room for the count, then the writes
	Last    []byte // key of the last record
	Records int
	Bytes   int // of keys and values
	err     error
}

// Add has the shape of Store.Ascend's callback; false after an error.
func (o *Chunker) Add(key []byte, r vnodes.Record) bool {
	if len(o.buf) == 0 {
		o.buf = append(o.buf[:0], make([]byte, binary.MaxVarintLen64)...)
	}
	o.buf = storage.AppendWrite(o.buf, key, &r)
	o.Last = append(o.Last[:0], key...)
	o.Records++
	o.Bytes += len(key) + len(r.Value)
	if o.Bytes+recordBytes*o.Records >= o.Limit {
		return o.flush()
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

// flush sends the chunk, also an empty one; false after an error.
func (o *Chunker) flush() bool {
	if o.err == nil {
		o.err = o.Flush(o)
	}
	o.buf, o.Records, o.Bytes = o.buf[:0], 0, 0
	return o.err == nil
}

// End flushes the rest and returns the first error. It must be called.
func (o *Chunker) End() error {
	if o.Records > 0 {
		o.flush()
	}
	return o.err
}
