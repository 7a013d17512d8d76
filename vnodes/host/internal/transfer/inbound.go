package transfer

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
)

// Inbound is the end of a stream that another node has dialled. An error of the function that serves it becomes
// the answer to the first frame.
type Inbound struct {
	Stream env.Stream
	First  wire.Frame // the request that has opened it
	env    *env.Env
}

// NewInbound returns the end of a stream that has begun with first.
func NewInbound(e *env.Env, st env.Stream, first wire.Frame) *Inbound {
	return &Inbound{Stream: st, First: first, env: e}
}

// Answer serves a stream that has one question and one answer, both JSON. A nil answer is empty.
func Answer[Q any](ctx context.Context, in *Inbound, answer func(context.Context, *Q) (any, error)) error {
	var q Q
	if err := in.Decode(&q); err != nil {
		return err
	}
	a, err := answer(ctx, &q)
	if err != nil {
		return err
	}
	return in.Accept(a)
}

// Partition is the one that the stream is about.
func (in *Inbound) Partition() ring.Partition { return ring.Partition(in.First.Partition) }

// Epoch is that of the other node's ring.
func (in *Inbound) Epoch() ring.Epoch { return ring.Epoch(in.First.Epoch) }

// Decode reads the first frame's body as JSON.
func (in *Inbound) Decode(v any) error {
	if err := json.Unmarshal(in.First.Body, v); err != nil {
		return wire.Errorf(wire.BadRequest, "decode the request of operation %d: %v", in.First.Op, err)
	}
	return nil
}

// Accept answers the first frame with v as JSON, or with nothing if v is nil.
func (in *Inbound) Accept(v any) (err error) {
	var body []byte
	if v != nil {
		if body, err = json.Marshal(v); err != nil {
			return err
		}
	}
	return in.OK(&in.First, body)
}

// Next waits for the next frame; false when the other node is done, or will try again.
func (in *Inbound) Next() (wire.Frame, bool) {
	if err := in.Stream.SetDeadline(time.Now().Add(2 * env.StreamTimeout)); err != nil {
		return wire.Frame{}, false
	}
	f, err := in.Stream.ReadFrame()
	return f, err == nil
}

// OK answers f with body.
func (in *Inbound) OK(f *wire.Frame, body []byte) error { return in.reply(f, wire.OK, body) }

// Fail answers f with err.
func (in *Inbound) Fail(f *wire.Frame, err error) {
	e := env.AsError(err)
	if err := in.reply(f, e.Code, []byte(e.Message)); err != nil {
		in.env.Log.Debug("stream broke", "err", err)
	}
}

func (in *Inbound) reply(f *wire.Frame, code wire.Code, body []byte) error {
	h := wire.Header{Kind: wire.KindReply, Op: f.Op, Code: code, ID: f.ID, Partition: f.Partition, Epoch: in.env.Epoch()}
	return writeFrame(in.Stream, &h, body)
}

// Chunk answers the first frame with a chunk of a service's records, for Pipe.Receive. The last one has
// wire.FlagLast, and a body of the caller's choice.
func (in *Inbound) Chunk(service uint32, flags wire.Flags, body []byte) error {
	f := &in.First
	h := wire.Header{Kind: wire.KindChunk, Op: f.Op, ID: f.ID, Partition: f.Partition, Service: service, Flags: flags}
	return writeFrame(in.Stream, &h, body)
}
