package coverage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// source yields items in key order, then io.EOF. An item is valid until the next call.
type source interface {
	next() (*wire.Item, error)
	close() // may be called again
}

// sourceError says which source of a merge failed.
type sourceError struct {
	source int
	err    error
}

func (e *sourceError) Error() string { return fmt.Sprintf("source %d: %v", e.source, e.err) }
func (e *sourceError) Unwrap() error { return e.err }

// position is the cursor of a merge: after key, if begun.
type position struct {
	begun bool
	key   []byte
}

// passed reports whether key lies at or before p.
func (p *position) passed(key []byte) bool { return p.begun && bytes.Compare(key, p.key) <= 0 }

func (p *position) advance(key []byte) {
	p.begun = true
	p.key = append(p.key[:0], key...)
}

// combiner merges two versions of an item.
type combiner func(a, b *wire.Item) (wire.Item, error)

// merger merges the sources of one partition. There is one per replica read, so a linear search for the smallest key
// beats a heap. A failure of a source is a *sourceError.
type merger struct {
	at      *position // advances after each successful delivery
	sources []source
	heads   []*wire.Item // the next item of each source that has been started; nil at its end
}

// start fetches the first item of each source that was added since the last call.
func (m *merger) start() error {
	for len(m.heads) < len(m.sources) {
		m.heads = append(m.heads, nil)
		if err := m.advance(len(m.heads) - 1); err != nil {
			return err
		}
	}
	return nil
}

// advance moves source i to its first item after m.at.
func (m *merger) advance(i int) error {
	for {
		it, err := m.sources[i].next()
		switch {
		case err == io.EOF:
			m.heads[i] = nil
			return nil
		case err != nil:
			return &sourceError{i, err}
		case !m.at.passed(it.Key):
			m.heads[i] = it
			return nil
		}
	}
}

// run delivers each key after m.at, once and in order. It passes the newest version, or all versions combined, and the
// source of the newest. Tombstones are included, for deliver to drop.
func (m *merger) run(combine combiner, deliver func(source int, it *wire.Item) error) error {
	if err := m.start(); err != nil {
		return err
	}
	heads := m.heads
	at := m.at
	var merged wire.Item
	for {
		w := newest(heads)
		if w < 0 {
			return nil
		}
		it := heads[w]
		if combine != nil {
			if err := combined(&merged, heads, w, combine); err != nil {
				return err
			}
			it = &merged
		}
		if err := deliver(w, it); err != nil {
			return err
		}
		at.advance(heads[w].Key)
		for i := range heads {
			if heads[i] == nil || !at.passed(heads[i].Key) {
				continue
			}
			if err := m.advance(i); err != nil {
				return err
			}
		}
	}
}

// combined merges all heads that have the key of head w into it. Most are equal, and need no merge.
func combined(it *wire.Item, heads []*wire.Item, w int, combine combiner) (err error) {
	*it = *heads[w]
	for _, other := range heads {
		if other == nil || !bytes.Equal(other.Key, heads[w].Key) || sameVersion(other, heads[w]) {
			continue
		}
		if *it, err = combine(it, other); err != nil {
			return err
		}
	}
	it.Key = heads[w].Key
	return nil
}

func sameVersion(a, b *wire.Item) bool {
	return a.Stamp == b.Stamp && a.Deleted == b.Deleted && bytes.Equal(a.Value, b.Value)
}

// newest is the source whose head has the smallest key, and of those that share it
// the newest stamp; -1 if all are at their end.
func newest(heads []*wire.Item) int {
	w := -1
	for i, it := range heads {
		if it == nil {
			continue
		}
		if w >= 0 {
			c := bytes.Compare(it.Key, heads[w].Key)
			if c > 0 || c == 0 && it.Stamp.Compare(heads[w].Stamp) <= 0 {
				continue
			}
		}
		w = i
	}
	return w
}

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
	s.rest = f.Body
	s.last = f.Flags&wire.FlagLast != 0
	return nil
}

func (s *remoteSource) close() {
	s.unhook()
	_ = s.stream.Close()
}

// watch closes the stream if the peer hangs or stalls before stop is called.
func (s *remoteSource) watch() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	timed := s.setDeadline(time.Now().Add(stallAfter))
	timer := time.AfterFunc(probeAfter, func() {
		for waited := probeAfter; (timed || waited < stallAfter) && s.ping(ctx) && system.Sleep(ctx, probeAfter); {
			waited += probeAfter
		}
		if ctx.Err() == nil {
			_ = s.stream.Close()
		}
	})
	return func() { timer.Stop(); cancel() }
}

// setDeadline reports whether the stream takes one. That of a connection moves on while a long frame arrives.
func (s *remoteSource) setDeadline(t time.Time) bool {
	stream, ok := s.stream.(interface{ SetDeadline(time.Time) error })
	return ok && stream.SetDeadline(t) == nil
}

// ping reports whether the peer answers in time, or shows life while the ping queues.
func (s *remoteSource) ping(ctx context.Context) bool {
	for range s.view.AskAll(ctx, wire.Header{Op: wire.OpPing}, nil, []cluster.Exchange{{Node: s.node}}, time.Now().Add(s.view.Trips.WaitFor(s.node, probeAfter, roundtrip.Call))) {
		return true
	}
	return s.view.Trips.Flow(s.node).Live()
}

// noEOF keeps the end of a broken stream apart from the end of its items.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
