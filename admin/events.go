package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
)

// Limits of event streams.
const (
	maxStreams = 64
	streamBeat = 15 * time.Second // interval of the heartbeat comments that detect dead connections
)

// getEvents streams events until the client disconnects, the server closes or the subscription
// ends. A lagging client is disconnected; after it reconnects it should reload the views.
func (a *api) getEvents(w http.ResponseWriter, r *http.Request) {
	s, ok := a.openStream(w, r)
	if !ok {
		return
	}
	defer s.close()
	events := a.node.Events(s.ctx)
	if s.send("retry: 2000\n\n") != nil {
		return
	}
	beat := time.NewTicker(streamBeat)
	defer beat.Stop()
	for {
		var err error
		select {
		case e, open := <-events:
			if !open {
				return
			}
			err = s.event(e)
		case <-beat.C:
			err = s.send(": still here\n\n")
		case <-closing(r):
			return
		}
		if err != nil {
			a.log.Debug("event stream ended", "peer", r.RemoteAddr, "err", err)
			return
		}
	}
}

// newStreamLimiter leaves most HTTP connections to other requests.
func newStreamLimiter() *socket.Limiter {
	return socket.NewLimiter(min(maxStreams, socket.ProcessLimits().HTTP/8+1))
}

// openStream starts an event stream, which the caller must close if ok. For HEAD it only sets the
// header.
//
// At the limit the oldest stream is evicted: a stalled client cannot be detected until its socket
// buffers fill, and a healthy one reconnects.
func (a *api) openStream(w http.ResponseWriter, r *http.Request) (s stream, ok bool) {
	if r.Method == http.MethodHead {
		w.Header().Set("Content-Type", "text/event-stream")
		return stream{}, false
	}
	s = stream{w: w, rc: http.NewResponseController(w)}
	s.ctx, s.cancel = context.WithCancel(r.Context())
	cancel, rc := s.cancel, s.rc
	s.slot = a.streams.Admit(0, func() {
		cancel()
		_ = rc.SetWriteDeadline(time.Now()) // ends a blocked write
	})
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	return s, true
}

// stream writes one event stream.
type stream struct {
	w      http.ResponseWriter
	rc     *http.ResponseController
	slot   *socket.Slot
	ctx    context.Context // done when the follower has gone or is evicted
	cancel context.CancelFunc
}

func (s stream) close() {
	s.slot.Release()
	s.cancel()
}

func (s stream) event(e Event) error {
	data, err := json.Marshal(e.Data)
	if err != nil {
		return fmt.Errorf("encode %s event: %w", e.Type, err)
	}
	return s.send(fmt.Sprintf("event: %s\ndata: %s\n\n", e.Type, data))
}

// send writes text at once.
func (s stream) send(text string) error {
	if _, err := s.w.Write([]byte(text)); err != nil {
		return err
	}
	return s.rc.Flush()
}
