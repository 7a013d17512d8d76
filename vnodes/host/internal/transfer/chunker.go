package transfer

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/scan"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// bulkBytes is the size from which a chunk needs a time slice of the pacer.
const bulkBytes = 4 << 10

// Scan sends a slot: it calls send with chunks of st's durable records, in key order from a key on. It reads them as
// bulk work. keep selects the records, unless it is nil; a chunk may be empty then.
func Scan(ctx context.Context, e *env.Env, st scan.Records, from []byte, keep func(key []byte, r *vnodes.Record) bool, send func(*Chunker) error) error {
	out := &Chunker{Limit: e.Config.ChunkBytes}
	s := &scan.Scan{
		Pacer: e.Pacer, From: from, Stretch: out.Limit, Keep: keep, Take: out.Add,
		KeepAlive: func([]byte, vnodes.Record) bool { return out.flush() },
	}
	out.Flush = func(o *Chunker) error {
		s.BeforeSend(ctx)
		return send(o)
	}
	if err := s.Run(ctx, st); err != nil {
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

// TakePaced calls take, which writes the chunk f into a staging file, as bulk work; false if ctx has ended.
func TakePaced(ctx context.Context, e *env.Env, f *wire.Frame, take func()) bool {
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
	e.Pacer.End(ctx, time.Since(began)/scan.WorkPerRest)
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
	if o.Bytes+scan.RecordBytes*o.Records >= o.Limit {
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
	o.buf = o.buf[:0]
	o.Records = 0
	o.Bytes = 0
	return o.err == nil
}

// End flushes the rest and returns the first error. It must be called.
func (o *Chunker) End() error {
	if o.Records > 0 {
		o.flush()
	}
	return o.err
}
