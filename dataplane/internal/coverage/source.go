package coverage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A peer may scan for long before its first item. While it sends none it is pinged every
// probeAfter. The stream is closed if a ping is not answered in that time, or after stallAfter.
const (
	probeAfter = 500 * time.Millisecond
	stallAfter = 10 * time.Second
)

// errEnough ends the Cover of a local vnode whose items are no longer wanted.
var errEnough = errors.New("no more items wanted")

// localSource pulls items out of this node's own Cover, which is suspended between two calls:
// nothing is copied and nothing is queued.
type localSource struct {
	pull func() (*wire.Item, bool)
	stop func()
	err  error
}

func newLocalSource(ctx context.Context, l cluster.Local, c *wire.CoverCall) *localSource {
	s := &localSource{}
	s.pull, s.stop = iter.Pull(func(yield func(*wire.Item) bool) {
		s.err = l.Cover(ctx, c, func(it *wire.Item) error {
			if !yield(it) {
				return errEnough
			}
			return nil
		})
	})
	return s
}

func (s *localSource) next() (*wire.Item, error) {
	if it, ok := s.pull(); ok {
		return it, nil
	}
	if s.err != nil {
		return nil, s.err
	}
	return nil, io.EOF
}

func (s *localSource) close() { s.stop() }

// remoteSource reads the chunks of a peer, one at a time: a peer whose items are
// not wanted yet is held up by its connection.
type remoteSource struct {
	stream FrameStream
	view   *cluster.View
	node   ring.NodeID
	unhook func() bool
	rest   []byte // of the chunk
	last   bool   // no chunk follows
	item   wire.Item
}

// newRemoteSource asks node for its part of call; ctx bounds the whole conversation.
func (c *Coverage) newRemoteSource(ctx context.Context, node ring.NodeID, call *wire.CoverCall) (*remoteSource, error) {
	stream, err := c.OpenStream(ctx, node)
	if err != nil {
		return nil, fmt.Errorf("open stream: %w", err)
	}
	s := &remoteSource{
		stream: stream, view: c.View, node: node,
		unhook: context.AfterFunc(ctx, func() { _ = stream.Close() }),
	}
	defer s.watch()()
	h := wire.Header{
		Kind: wire.KindRequest, Op: wire.OpCover, ID: 1, Service: call.Service, Partition: call.Partition,
		Gen: call.Gen, Epoch: call.Epoch,
	}
	if call.Fold {
		h.Op = wire.OpFold
	}
	if end, ok := ctx.Deadline(); ok {
		h.SetTimeout(time.Until(end))
	}
	err = stream.WriteFrame(&h, wire.AppendCoverCall(nil, call))
	if err == nil {
		err = stream.Flush()
	}
	if err != nil {
		s.close()
		return nil, fmt.Errorf("ask for items: %w", err)
	}
	return s, nil
}

func (s *remoteSource) next() (*wire.Item, error) {
	for len(s.rest) == 0 {
		if s.last {
			return nil, io.EOF
		}
		if err := s.read(); err != nil {
			return nil, err
		}
	}
	var err error
	s.item, s.rest, err = wire.CutItem(s.rest)
	return &s.item, err
}

func (s *remoteSource) read() error {
	defer s.watch()()
	f, err := s.stream.ReadFrame()
	switch {
	case err != nil:
		return fmt.Errorf("read items: %w", noEOF(err))
	case f.Kind == wire.KindReply:
		return &wire.Error{Code: f.Code, Message: string(f.Body), Epoch: f.Epoch}
	case f.Kind != wire.KindChunk:
		return wire.Errorf(wire.BadRequest, "frame of kind %d in a stream of items", f.Kind)
	}
	s.rest, s.last = f.Body, f.Flags&wire.FlagLast != 0
	return nil
}

func (s *remoteSource) close() {
	s.unhook()
	_ = s.stream.Close()
}

// watch closes the stream if the peer hangs or stalls before stop is called.
func (s *remoteSource) watch() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	timer := time.AfterFunc(probeAfter, func() {
		for waited := probeAfter; waited < stallAfter && s.ping(ctx) && system.Sleep(ctx, probeAfter); {
			waited += probeAfter
		}
		if ctx.Err() == nil {
			_ = s.stream.Close()
		}
	})
	return func() { timer.Stop(); cancel() }
}

// ping reports whether the peer answers in time.
func (s *remoteSource) ping(ctx context.Context) bool {
	for range s.view.AskAll(ctx, wire.Header{Op: wire.OpPing}, nil, []cluster.Exchange{{Node: s.node}}, time.Now().Add(probeAfter)) {
		return true
	}
	return false
}

// noEOF keeps the end of a broken stream apart from the end of its items.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
