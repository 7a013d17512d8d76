package transfer

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Window is how many frames of a stream may be unanswered.
const Window = 16

const (
	ackInterval = 500 * time.Millisecond // a slow sender reads answers this old, so that its progress is current
	upInterval  = 200 * time.Millisecond // of WhileUp
	collectTime = 50 * time.Millisecond  // for answers that are here already
)

// Dial opens a stream to node for op. It breaks when ctx ends.
func Dial(ctx context.Context, e *env.Env, node ring.NodeID, op wire.Op, p ring.Partition, gen ring.Gen) (*Pipe, error) {
	st, err := e.Config.Dialer.Dial(ctx, node)
	if err != nil {
		return nil, err
	}
	return &Pipe{
		st: st, unwatch: context.AfterFunc(ctx, func() { _ = st.Close() }), // the reader learns of it
		head: wire.Header{Op: op, Partition: uint16(p), Gen: uint64(gen), Epoch: e.Epoch()},
	}, nil
}

// WhileUp returns a context that also ends when node is found down. A stream to a node that hangs would else wait
// for its timeout.
func WhileUp(ctx context.Context, e *env.Env, node ring.NodeID) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	e.Tasks.Go(func() {
		for e.Config.Up(node) && system.Sleep(ctx, upInterval) {
			continue
		}
		cancel()
	})
	return ctx, cancel
}

// Ask is AskJSON on a stream of its own. It returns the epoch of node's ring.
func Ask(ctx context.Context, e *env.Env, node ring.NodeID, op wire.Op, question, answer any) (ring.Epoch, error) {
	p, err := Dial(ctx, e, node, op, 0, 0)
	if err != nil {
		return 0, err
	}
	defer p.Close()
	return p.AskJSON(question, answer, env.StreamTimeout)
}

// Pipe is the end of a stream that has dialled.
type Pipe struct {
	st          env.Stream
	unwatch     func() bool // stops watching the context that st ends with
	head        wire.Header // what all frames have in common
	sent, heard uint64      // ids of the last frame sent and answered
	waits       []ackWait   // in the order of their ids
}

// Close ends the conversation; whoever waits for an answer stops. It may be called
// twice, and from any goroutine.
func (p *Pipe) Close() {
	p.unwatch()
	_ = p.st.Close() // nothing is left to flush
}

// ackWait is called when the frame id is answered.
type ackWait struct {
	id    uint64
	fn    func()
	since time.Time
}

// WhenAcked calls fn when all that is sent is answered, on the goroutine that sends.
func (p *Pipe) WhenAcked(fn func()) {
	if p.heard == p.sent {
		fn()
		return
	}
	p.waits = append(p.waits, ackWait{p.sent, fn, time.Now()})
}

// AwaitAcks waits until everything sent is answered.
func (p *Pipe) AwaitAcks() error {
	for p.heard < p.sent {
		if err := p.st.SetDeadline(time.Now().Add(env.StreamTimeout)); err != nil {
			return err
		}
		if _, err := p.readAck(); err != nil {
			return err
		}
	}
	return nil
}

// CollectAcks takes what has been answered before the stream broke, so that it need not be sent
// again: answers are read only when the window is full, which is megabytes of records.
func (p *Pipe) CollectAcks() {
	if p.st.SetDeadline(time.Now().Add(collectTime)) != nil {
		return
	}
	for p.heard < p.sent {
		if _, err := p.readAck(); err != nil {
			return
		}
	}
}

// Chunk sends a body of writes of a service; it is not kept.
func (p *Pipe) Chunk(service uint32, flags wire.Flags, body []byte) error {
	h := p.head
	h.Kind = wire.KindChunk
	h.Service = service
	h.Flags = flags
	return p.send(&h, body)
}

func (p *Pipe) send(h *wire.Header, body []byte) error {
	for p.sent-p.heard >= Window || len(p.waits) > 0 && time.Since(p.waits[0].since) > ackInterval {
		if err := p.st.SetDeadline(time.Now().Add(env.StreamTimeout)); err != nil {
			return err
		}
		if _, err := p.readAck(); err != nil {
			return err
		}
	}
	p.sent++
	h.ID = p.sent
	return writeFrame(p.st, h, body)
}

// writeFrame sends one frame at once, within env.StreamTimeout.
func writeFrame(st env.Stream, h *wire.Header, body []byte) error {
	if err := st.SetDeadline(time.Now().Add(env.StreamTimeout)); err != nil {
		return err
	}
	if err := st.WriteFrame(h, body); err != nil {
		return err
	}
	return st.Flush()
}

// Tell sends a request without waiting for its answer.
func (p *Pipe) Tell(flags wire.Flags, body []byte) error {
	h := p.head
	h.Kind = wire.KindRequest
	h.Flags = flags
	return p.send(&h, body)
}

// Ask sends a request and waits for its answer, at most for timeout.
func (p *Pipe) Ask(flags wire.Flags, body []byte, timeout time.Duration) (wire.Frame, error) {
	if err := p.Tell(flags, body); err != nil {
		return wire.Frame{}, err
	}
	if err := p.st.SetDeadline(time.Now().Add(timeout)); err != nil {
		return wire.Frame{}, err
	}
	for {
		if f, err := p.readAck(); err != nil || p.heard == p.sent {
			return f, err
		}
	}
}

// AskJSON is ask with JSON. It leaves answer alone if that is nil or the reply is empty, and returns the epoch of
// the other node's ring.
func (p *Pipe) AskJSON(question, answer any, timeout time.Duration) (ring.Epoch, error) {
	body, err := json.Marshal(question)
	if err != nil {
		return 0, err
	}
	f, err := p.Ask(0, body, timeout)
	if err == nil && answer != nil && len(f.Body) > 0 {
		if err = json.Unmarshal(f.Body, answer); err != nil {
			err = wire.Errorf(wire.BadRequest, "decode the reply to operation %d: %v", p.head.Op, err)
		}
	}
	return ring.Epoch(f.Epoch), err
}

// Receive calls take with each chunk of records that the other node answers with, and returns the body of the last
// frame.
func (p *Pipe) Receive(take func(f *wire.Frame, writes []storage.Write) error) (last []byte, err error) {
	for {
		if err := p.st.SetDeadline(time.Now().Add(env.StreamTimeout)); err != nil {
			return nil, err
		}
		f, err := p.read()
		if err != nil || f.Flags&wire.FlagLast != 0 {
			return f.Body, err
		}
		writes, err := storage.ParseWrites(f.Body)
		if err == nil {
			err = take(&f, writes)
		}
		if err != nil {
			return nil, err
		}
	}
}

// read reads a frame, and turns its code into an error.
func (p *Pipe) read() (wire.Frame, error) {
	f, err := p.st.ReadFrame()
	if err == nil && f.Code != wire.OK {
		err = &wire.Error{Code: f.Code, Message: string(f.Body), Epoch: f.Epoch}
	}
	return f, err
}

// Announce sends the epoch of a commit as the last frame, without waiting for an answer.
func (p *Pipe) Announce(epoch uint64) error {
	p.head.Epoch = epoch
	return p.Tell(wire.FlagLast, nil)
}

// readAck reads one answer.
func (p *Pipe) readAck() (wire.Frame, error) {
	f, err := p.read()
	if err != nil {
		return f, err
	}
	if f.ID != p.heard+1 {
		return f, wire.Errorf(wire.Internal, "answer %d instead of %d", f.ID, p.heard+1)
	}
	p.heard++
	for len(p.waits) > 0 && p.waits[0].id <= p.heard {
		p.waits[0].fn()
		p.waits = p.waits[1:]
	}
	return f, nil
}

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

// Epoch returns the version of the other node's ring.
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
