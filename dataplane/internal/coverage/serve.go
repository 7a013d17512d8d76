package coverage

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// chunkSize is how many bytes of items make a chunk; one item may go past it.
const chunkSize = 64 << 10

// chunkDelay is when a chunk that is not full is sent, so that a long scan with few items is not
// taken for a stalled one.
const chunkDelay = time.Second

// ServeStream answers an OpCover or OpFold of another node with this node's part of one
// partition. It returns when the answer is written, the stream breaks, or the
// request's deadline passes; the stream is the caller's to close.
func (c *Coverage) ServeStream(ctx context.Context, s FrameStream, first wire.Frame) {
	h := wire.Header{
		Kind: wire.KindChunk, Op: first.Op, ID: first.ID, Service: first.Service, Partition: first.Partition,
		Epoch: c.Epoch(),
	}
	if first.TimeoutMS > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, first.Timeout())
		defer cancel()
		defer context.AfterFunc(ctx, func() { _ = s.Close() })() // also while the other side does not read
	}
	err := c.streamItems(ctx, s, h, first)
	if err == nil || errors.Is(err, errStream) {
		return
	}
	e := cluster.AsError(err)
	h.Kind = wire.KindReply
	h.Code = e.Code
	h.Epoch = max(e.Epoch, c.Epoch())
	if err := s.WriteFrame(&h, []byte(e.Message)); err == nil {
		_ = s.Flush() // the other side sees a broken stream
	}
}

// errStream says that a stream can no longer be written.
var errStream = errors.New("stream broke")

func (c *Coverage) streamItems(ctx context.Context, s FrameStream, h wire.Header, first wire.Frame) error {
	call, err := wire.ParseCoverCall(&first.Header, first.Body)
	switch {
	case err != nil:
		return wire.Errorf(wire.BadRequest, "%v", err)
	case first.Op != wire.OpCover && first.Op != wire.OpFold:
		return wire.Errorf(wire.BadRequest, "operation %d is no coverage query", first.Op)
	case int(first.Partition) >= c.Rings.Ring().Q():
		return wire.Errorf(wire.BadRequest, "there is no partition %d", first.Partition)
	case c.parts.Add(1) > maxParts:
		c.parts.Add(-1)
		return wire.Errorf(wire.Overload, "this node is reading %d partitions for coverage queries (listings), which is the limit: retry later", maxParts)
	}
	defer c.parts.Add(-1)
	var chunk []byte
	sent := time.Now()
	send := func() error {
		sent = time.Now()
		err := s.WriteFrame(&h, chunk)
		if err == nil {
			err = s.Flush()
		}
		chunk = chunk[:0]
		if err != nil {
			return errors.Join(errStream, err)
		}
		return nil
	}
	err = c.Local.Cover(ctx, &call, func(it *wire.Item) error {
		chunk = wire.AppendItem(chunk, it)
		if len(chunk) < chunkSize && time.Since(sent) < chunkDelay {
			return nil
		}
		return send()
	})
	if err != nil {
		return err
	}
	h.Flags = wire.FlagLast
	return send()
}

// Client is a client's request for a coverage query, and the way to answer it.
type Client interface {
	wire.Replier
	// Chunk sends a piece of the answer, and blocks while the client does not read.
	Chunk(body []byte, last bool) error
	// Context ends when the client has gone, or at its deadline.
	Context() context.Context
}

// ServeCover answers a client's OpCover with chunks; see wire.CoverRequest. It does not block.
func (c *Coverage) ServeCover(to Client, service uint32, body []byte) {
	if err := c.startCover(to, service, body); err != nil {
		c.fail(to, err)
	}
}

func (c *Coverage) startCover(to Client, service uint32, body []byte) error {
	call, err := wire.ParseCoverRequest(body)
	if err != nil {
		return wire.Errorf(wire.BadRequest, "%v", err)
	}
	info, ok := c.Local.Service(service)
	if !ok {
		return wire.Errorf(wire.BadRequest, "this node knows no such service")
	}
	if err := c.admit(); err != nil {
		return err
	}
	if c.goroutines.Go(func() {
		defer c.queries.Add(-1)
		if err := c.answerCover(to, service, info, call); err != nil {
			c.fail(to, err)
		}
	}) {
		return nil
	}
	c.queries.Add(-1)
	return wire.Errorf(wire.ShuttingDown, "the node shuts down")
}

// answerCover runs a client's query. It replies unless it returns an error.
func (c *Coverage) answerCover(to Client, service uint32, info wire.ServiceInfo, call wire.CoverRequest) error {
	out := chunker{send: to.Chunk}
	res, err := c.cover(to.Context(), service, info, call.Body, CoverOptions{R: call.R}, out.add)
	if err == nil {
		err = out.flush()
	}
	if err != nil {
		return err
	}
	end := wire.CoverEnd{Complete: res.Complete, Missing: make([]uint16, len(res.Missing)), Reduced: res.Reduced, Cause: res.Cause}
	for i, p := range res.Missing {
		end.Missing[i] = uint16(p)
	}
	body, err := json.Marshal(end)
	if err == nil {
		to.Reply(wire.OK, c.Epoch(), body)
	}
	return err
}

func (c *Coverage) fail(to Client, err error) {
	e := cluster.AsError(err)
	to.Reply(e.Code, c.Epoch(), []byte(e.Message))
}

// chunker gathers items into chunks, each of one partition and node.
type chunker struct {
	send      func(body []byte, last bool) error
	partition ring.Partition
	node      ring.NodeID
	buf       []byte
}

func (c *chunker) add(it CoverItem) error {
	if len(c.buf) > 0 && (it.Partition != c.partition || it.Node != c.node) {
		if err := c.flush(); err != nil {
			return err
		}
	}
	if len(c.buf) == 0 {
		c.partition = it.Partition
		c.node = it.Node
		c.buf = wire.AppendCoverPart(c.buf, &wire.CoverPart{Partition: uint16(it.Partition), Node: string(it.Node)})
	}
	c.buf = wire.AppendItem(c.buf, &it.Item)
	if len(c.buf) < chunkSize {
		return nil
	}
	return c.flush()
}

func (c *chunker) flush() error {
	if len(c.buf) == 0 {
		return nil
	}
	err := c.send(c.buf, false)
	c.buf = c.buf[:0]
	return err
}
