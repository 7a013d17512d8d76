package host

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	pipeWindow  = 16
	pipeTimeout = 30 * time.Second       // without an answer the stream counts as broken
	ackInterval = 500 * time.Millisecond // a slow sender reads answers this old, so that its progress is current
	briefDrain  = 50 * time.Millisecond  // for answers that are here already
)

// peers opens streams to other nodes.
type peers struct {
	node   ring.NodeID
	dialer Dialer
	rings  Rings
}

// dial opens a stream to node for op. It breaks when ctx ends.
func (ps *peers) dial(ctx context.Context, node ring.NodeID, op wire.Op, p ring.Partition, gen ring.Gen) (*pipe, error) {
	st, err := ps.dialer.Dial(ctx, node)
	if err != nil {
		return nil, err
	}
	return &pipe{
		st: st, unwatch: context.AfterFunc(ctx, func() { _ = st.Close() }), // the reader learns of it
		head: wire.Header{Op: op, Partition: uint16(p), Gen: uint64(gen), Epoch: uint64(ps.rings.Ring().Epoch)},
	}, nil
}

// ask sends one question as JSON on a new stream, and decodes the reply into answer unless
// that is nil. It returns the epoch of node's ring.
func (ps *peers) ask(ctx context.Context, node ring.NodeID, op wire.Op, question, answer any) (ring.Epoch, error) {
	body, err := json.Marshal(question)
	if err != nil {
		return 0, err
	}
	p, err := ps.dial(ctx, node, op, 0, 0)
	if err != nil {
		return 0, err
	}
	defer p.close()
	f, err := p.ask(0, body, pipeTimeout)
	if err == nil && answer != nil {
		err = json.Unmarshal(f.Body, answer)
	}
	return ring.Epoch(f.Epoch), err
}

// pipe is the sending end of a handoff stream.
type pipe struct {
	st          Stream
	unwatch     func() bool // stops watching the context that st ends with
	head        wire.Header // what all frames have in common
	busy        bool        // requests come to this node
	sent, heard uint64      // ids of the last frame sent and answered
	waits       []ackWait   // in the order of their ids
}

// close ends the conversation; whoever waits for an answer stops. It may be called
// twice, and from any goroutine.
func (p *pipe) close() {
	p.unwatch()
	_ = p.st.Close() // nothing is left to flush
}

// ackWait is called when the frame id is answered.
type ackWait struct {
	id    uint64
	fn    func()
	since time.Time
}

// whenAcked calls fn when all that is sent is answered, on the goroutine that sends.
func (p *pipe) whenAcked(fn func()) {
	if p.heard == p.sent {
		fn()
		return
	}
	p.waits = append(p.waits, ackWait{p.sent, fn, time.Now()})
}

// drain waits until everything sent is answered.
func (p *pipe) drain() error {
	for p.heard < p.sent {
		if err := p.st.SetDeadline(time.Now().Add(pipeTimeout)); err != nil {
			return err
		}
		if _, err := p.readAck(); err != nil {
			return err
		}
	}
	return nil
}

// drainBriefly takes what has been answered before the stream broke, so that it need not be sent
// again: answers are read only when the window is full, which is megabytes of records.
func (p *pipe) drainBriefly() {
	if p.st.SetDeadline(time.Now().Add(briefDrain)) != nil {
		return
	}
	for p.heard < p.sent {
		if _, err := p.readAck(); err != nil {
			return
		}
	}
}

// chunk sends a body of writes of a service; it is not kept.
func (p *pipe) chunk(service uint32, body []byte) error {
	h := p.head
	h.Kind, h.Service = wire.KindChunk, service
	if p.busy {
		h.Flags |= wire.FlagBusy
	}
	return p.send(&h, body)
}

func (p *pipe) send(h *wire.Header, body []byte) error {
	for p.sent-p.heard >= pipeWindow || len(p.waits) > 0 && time.Since(p.waits[0].since) > ackInterval {
		if err := p.st.SetDeadline(time.Now().Add(pipeTimeout)); err != nil {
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

// writeFrame sends one frame at once, within pipeTimeout.
func writeFrame(st Stream, h *wire.Header, body []byte) error {
	if err := st.SetDeadline(time.Now().Add(pipeTimeout)); err != nil {
		return err
	}
	if err := st.WriteFrame(h, body); err != nil {
		return err
	}
	return st.Flush()
}

// ask sends a request and waits for its answer, at most for timeout.
func (p *pipe) ask(flags wire.Flags, body []byte, timeout time.Duration) (wire.Frame, error) {
	h := p.head
	h.Kind, h.Flags = wire.KindRequest, flags
	if err := p.send(&h, body); err != nil {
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

// tell sends the epoch of the commit to a ready target, without waiting for an answer.
func (p *pipe) tell(epoch uint64) error {
	h := p.head
	h.Kind, h.Flags, h.Epoch = wire.KindRequest, wire.FlagLast, epoch
	return p.send(&h, nil)
}

// readAck reads one answer.
func (p *pipe) readAck() (wire.Frame, error) {
	f, err := p.st.ReadFrame()
	if err != nil {
		return f, err
	}
	if f.Code != wire.OK {
		return f, &wire.Error{Code: f.Code, Message: string(f.Body), Epoch: f.Epoch}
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

// answerer writes the answers of a stream.
type answerer struct {
	env *env
	st  Stream
}

func (a *answerer) ok(f *wire.Frame, body []byte) error {
	return a.write(f, wire.OK, body)
}

// give answers a stream's only question with body, or with err if that is not nil.
func (a *answerer) give(f *wire.Frame, body []byte, err error) {
	if err != nil {
		a.fail(f, err)
		return
	}
	if err := a.ok(f, body); err != nil {
		a.env.log.Debug("stream broke", "err", err)
	}
}

func (a *answerer) fail(f *wire.Frame, err error) {
	e := asError(err)
	if werr := a.write(f, e.Code, []byte(e.Message)); werr != nil {
		a.env.log.Debug("stream broke", "err", werr)
	}
}

func (a *answerer) write(f *wire.Frame, code wire.Code, body []byte) error {
	h := wire.Header{Kind: wire.KindReply, Op: f.Op, Code: code, ID: f.ID, Partition: f.Partition, Epoch: a.env.epoch()}
	return writeFrame(a.st, &h, body)
}
