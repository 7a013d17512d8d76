package transfer

import (
	"bytes"
	"context"
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Mode says what the receiver does with the records.
type Mode string

// The modes.
const (
	ModeStage Mode = "stage" // into an empty file that goes live with the commit
	ModeMerge Mode = "merge" // into the receiver's own slot: the sender's goes away
	ModeHints Mode = "hints" // into the receiver's own slot: kept for it while it was down
	ModeKeep  Mode = "keep"  // into the receiver's hint store for another node
	ModeCopy  Mode = "copy"  // into the receiver's own slot: what may be the only copy there is
	ModeLeft  Mode = "left"  // into the receiver's own slot: what a move has left behind
)

// Opening opens a stream of OpHandoff, which package handoff describes and receives.
type Opening struct {
	Mode     Mode            `json:"mode"`
	Session  journal.Session `json:"session"`         // of stage and merge
	Services []string        `json:"services"`        // that send records
	Bytes    int64           `json:"bytes,omitempty"` // of stage and merge: the approximate size
	For      ring.NodeID     `json:"for,omitempty"`   // of keep
	Trace    string          `json:"trace,omitempty"` // the sender's span, as in a traceparent header

	// Resume, of stage, asks the receiver to keep what an earlier stream of the session has
	// brought, and to answer with what that is.
	Resume bool `json:"resume,omitempty"`
}

// Push sends all records of v to the node that j's session names, which merges them as mode says. Sending a record
// twice does no harm.
func Push(ctx context.Context, slots *slot.Table, j *Job, v *slot.Vnode, mode Mode) error {
	j.Enter("fold")
	if j.Session.To == slots.Node { // it has become a replica
		return sendAll(ctx, slots.Env, j, v, func(body []byte) error {
			own, err := slots.Open(v.Service, v.ID.Partition, 0)
			if err != nil {
				return err
			}
			writes, err := storage.ParseWrites(bytes.Clone(body)) // they outlive the chunk
			if err != nil {
				return err
			}
			return own.MergeFrom(slot.FromHints, writes)
		})
	}
	p, err := Dial(ctx, slots.Env, j.Session.To, wire.OpHandoff, v.ID.Partition, 0)
	if err != nil {
		return err
	}
	defer p.Close() // every chunk has been answered or does not count
	if _, err := p.AskJSON(Opening{Mode: mode, Services: []string{v.Service.Name}, For: v.ID.Fallback}, nil, env.StreamTimeout); err != nil {
		return err
	}
	if err := sendAll(ctx, slots.Env, j, v, func(body []byte) error { return p.Chunk(v.Service.ID, 0, body) }); err != nil {
		return err
	}
	_, err = p.Ask(wire.FlagLast, nil, env.StreamTimeout)
	return err
}

// sendAll calls send with each chunk of v's records, at the rate of hints.
func sendAll(ctx context.Context, e *env.Env, j *Job, v *slot.Vnode, send func(body []byte) error) error {
	if err := v.Store.Sync(); err != nil {
		return err
	}
	j.Total.Store(j.Records.Load() + v.Store.Digest().Records)
	out := Chunker{Limit: e.Config.ChunkBytes, Flush: func(o *Chunker) error {
		if !e.Pacer.Hints.Pass(ctx, o.Bytes) {
			return ctx.Err()
		}
		if err := send(o.Body()); err != nil {
			return err
		}
		j.Count(o.Records, o.Bytes)
		return nil
	}}
	if err := v.Store.Ascend(nil, out.Add); err != nil {
		return err
	}
	return out.End()
}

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
