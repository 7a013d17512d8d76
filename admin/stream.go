package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	streamBeat = 15 * time.Second // interval of the heartbeat comments that detect dead connections

	smallChange = 4 << 10 // bytes that a stream may hold without asking
	allChanges  = 8 << 20 // bytes of the larger changes that all streams are sending; encoded they take more
)

// streamSet limits the event streams of a node. Their connections do not count as HTTP connections.
type streamSet struct {
	limit   int
	running atomic.Int64
	sending *semaphore.Weighted // of allChanges
}

func newStreamSet() *streamSet {
	return &streamSet{limit: socket.ProcessLimits().Streams, sending: semaphore.NewWeighted(allChanges)}
}

// watchLimit is the limit for watchers of keys, which leaves room for operators.
func (all *streamSet) watchLimit() int { return all.limit - all.limit/8 }

// stream writes one event stream.
type stream struct {
	w     http.ResponseWriter
	rc    *http.ResponseController
	ctx   context.Context // done when the follower has gone or the server closes
	close func()
}

// open starts an event stream, which the caller must close if ok. It refuses r if limit streams are
// open. For HEAD it only sets the header.
func (all *streamSet) open(w http.ResponseWriter, r *http.Request, limit int) (s stream, ok bool) {
	w.Header().Set("Content-Type", "text/event-stream")
	if r.Method == http.MethodHead {
		return stream{}, false
	}
	w.Header().Set("Connection", "close")
	if all.running.Add(1) > int64(limit) {
		all.running.Add(-1)
		problem.Write(w, r, wire.Errorf(wire.Overload, "this node serves its limit of %d event streams: "+
			"ask another node, or raise this one's limits of open files and memory", limit))
		return stream{}, false
	}
	if c, ok := r.Context().Value(connKey{}).(*limitedConn); ok {
		c.yield()
		c.slot.Release()
	}
	w.Header().Set("Cache-Control", "no-store")
	unbuffered(w)
	ctx, cancel := context.WithCancel(r.Context())
	stop := context.AfterFunc(closing(r), cancel)
	return stream{w: w, rc: http.NewResponseController(w), ctx: ctx, close: func() {
		stop()
		cancel()
		all.running.Add(-1)
	}}, true
}

// serveStream runs fn on an event stream.
func (a *api) serveStream(w http.ResponseWriter, r *http.Request, fn func(stream) error) {
	s, ok := a.streams.open(w, r, a.streams.limit)
	if !ok {
		return
	}
	defer s.close()
	if err := fn(s); err != nil {
		a.log.Debug("event stream ended", "peer", r.RemoteAddr, "err", err)
	}
}

// getEvents streams the hub's events. A lagging client is disconnected; after it reconnects it should reload the views.
func (a *api) getEvents(w http.ResponseWriter, r *http.Request) {
	a.serveStream(w, r, func(s stream) error {
		return relay(s, nil, a.node.Events(s.ctx), func(e Event) error { return s.event("event: "+e.Type, e.Data) })
	})
}

// relay sends first, then what comes from more, until the client disconnects, the server closes or more is closed.
func relay[T any](s stream, first []T, more <-chan T, send func(T) error) error {
	err := s.send("retry: 2000\n\n")
	for i := 0; i < len(first) && err == nil; i++ {
		err = send(first[i])
	}
	beat := time.NewTicker(streamBeat)
	defer beat.Stop()
	for err == nil {
		select {
		case v, open := <-more:
			if !open {
				return nil
			}
			err = send(v)
		case <-beat.C:
			err = s.send(": still here\n\n")
		case <-s.ctx.Done():
			return nil
		}
	}
	return err
}

// event sends an event: its first fields, then data as JSON.
func (s stream) event(fields string, data any) error {
	b, err := json.Marshal(data)
	if err != nil {
		return fmt.Errorf("encode an event: %w", err)
	}
	return s.send(fmt.Sprintf("%s\ndata: %s\n\n", fields, b))
}

// unbuffered asks a proxy such as nginx to pass the response on as it comes.
func unbuffered(w http.ResponseWriter) { w.Header().Set("X-Accel-Buffering", "no") }

// send writes text at once.
func (s stream) send(text string) error {
	if err := s.write([]byte(text)); err != nil {
		return err
	}
	return s.rc.Flush()
}

// write writes b in pieces that need none of the memory for replies, whose lack would end the stream.
func (s stream) write(b []byte) error {
	for piece := range slices.Chunk(b, wire.LongBody) {
		if _, err := s.w.Write(piece); err != nil {
			return err
		}
	}
	return nil
}
