package transfer

import (
	"bytes"
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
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

// sendAll calls send with each chunk of v's records, at the rate of hints. A slot that goes to another node is a
// transfer, and keeps to that limit too.
func sendAll(ctx context.Context, e *env.Env, j *Job, v *slot.Vnode, send func(body []byte) error) error {
	if err := v.Store.Sync(); err != nil {
		return err
	}
	j.Total.Store(j.Records.Load() + v.Store.Digest().Records)
	isTransfer := v.ID.Fallback == "" && j.Session.To != e.Node
	return Scan(ctx, e, v.Store, nil, nil, func(o *Chunker) error {
		if !e.Pacer.Hints.Pass(ctx, o.Bytes) || isTransfer && !e.Pacer.Out.Pass(ctx, o.Bytes) {
			return ctx.Err()
		}
		if err := send(o.Body()); err != nil {
			return err
		}
		j.Count(o.Records, o.Bytes)
		return nil
	})
}
