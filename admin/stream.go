package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
)

const (
	streamBeat = 15 * time.Second // interval of the heartbeat comments that detect dead connections

	// A stream keeps its request for as long as it lasts, in several copies. The first bytes are free.
	requestCopies = 4
	freeRequest   = 4 << 10
)

// streamSet limits the event streams of a node. Their connections do not count as HTTP connections.
type streamSet struct {
	limits  *httpguard.Guard
	limit   int
	running atomic.Int64

	shutdowns shutdowns

	medium, large, huge *room
	requests            *memory.Budget // of as many bytes as the room huge
	requestLimit        int
}

func newStreamSet() *streamSet {
	size := int(min(max(memory.Allowed()/16, 16<<20), 128<<20))
	return &streamSet{
		limit:        socket.ProcessLimits().Streams,
		shutdowns:    shutdowns{servers: make(map[*http.Server]context.Context)},
		medium:       newRoom(allChanges),
		large:        newRoom(allChanges),
		huge:         newRoom(size),
		requests:     memory.NewBudget(int64(size)),
		requestLimit: size,
	}
}

// keep charges the request of a stream, whose arguments have args bytes. The caller must release it.
func (all *streamSet) keep(r *http.Request, args int) (release func(), err error) {
	size := httpguard.HeadSize(r) + args
	cost := min(requestCopies*max(size-freeRequest, 0), all.requestLimit)
	if err := httpguard.VisitOf(r.Context()).Take(httpguard.StreamMemory, cost, all.requestLimit); err != nil {
		return nil, err
	}
	if !all.requests.Take(cost) {
		all.limits.Reached(httpguard.Streams, "peer", r.RemoteAddr)
		return nil, wire.Errorf(wire.Overload, "the requests of this node's event streams take all of their %d MiB: "+
			"send shorter arguments, or ask another node", all.requestLimit>>20)
	}
	return func() { all.requests.Give(cost) }, nil
}

// watchLimit is the limit for watchers of keys, which leaves room for operators.
func (all *streamSet) watchLimit() int { return all.limit - all.limit/8 }

// stream writes one event stream.
type stream struct {
	w      http.ResponseWriter
	rc     *http.ResponseController
	ctx    context.Context // done when the subscriber has gone or the server closes
	cancel context.CancelFunc
	close  func()
	conn   *limitedConn // nil unless it has come through a Server
}

// open starts an event stream, which the caller must close if ok. It refuses r if limit streams are
// open. For HEAD it only sets the header.
func (all *streamSet) open(w http.ResponseWriter, r *http.Request, limit int) (s stream, ok bool) {
	w.Header().Set("Content-Type", "text/event-stream")
	if r.Method == http.MethodHead {
		return stream{}, false
	}
	if r.ProtoMajor == 1 { // with HTTP/2, the page's next request would need another connection
		w.Header().Set("Connection", "close")
	}
	if err := all.admit(w, r, limit); err != nil {
		problem.Write(w, r, err)
		return stream{}, false
	}
	httpguard.BecomeStream(r)
	conn, _ := r.Context().Value(connKey{}).(*limitedConn)
	shutdown := context.Background() // a Server ends its streams through closing
	if conn != nil {
		conn.leaveLimit()
	} else {
		shutdown = all.shutdowns.of(r)
	}
	w.Header().Set("Cache-Control", "no-store")
	unbuffered(w)
	ctx, cancel := context.WithCancel(r.Context())
	stop := context.AfterFunc(closing(r), cancel)
	stopShutdown := context.AfterFunc(shutdown, cancel)
	return stream{w: w, rc: http.NewResponseController(w), ctx: ctx, cancel: cancel, conn: conn, close: func() {
		stop()
		stopShutdown()
		cancel()
		all.running.Add(-1)
	}}, true
}

var errNoFlush = wire.Errorf(wire.NotSupported, "the server cannot send event streams, because a middleware's http.ResponseWriter "+
	"cannot flush: give it the method Unwrap() http.ResponseWriter")

// admit counts the stream of r as running, or refuses it.
func (all *streamSet) admit(w http.ResponseWriter, r *http.Request, limit int) error {
	if !httpguard.CanFlush(w) {
		all.limits.LogFailure(errNoFlush)
		return errNoFlush
	}
	return all.count(r, limit)
}

func (all *streamSet) count(r *http.Request, limit int) error {
	if err := httpguard.VisitOf(r.Context()).Take(httpguard.StreamCount, 1, limit); err != nil {
		return err
	}
	if all.running.Add(1) > int64(limit) {
		all.running.Add(-1)
		all.limits.Reached(httpguard.Streams, "peer", r.RemoteAddr)
		return wire.Errorf(wire.Overload, "this node serves its limit of %d event streams: "+
			"ask another node, or raise this one's limits of open files and memory", limit)
	}
	return nil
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
	if err := s.write([]byte(text), func() {}); err != nil {
		return err
	}
	return s.rc.Flush()
}

// write writes b in pieces that need none of the memory for replies, whose lack would end the stream. It calls
// progress after each.
func (s stream) write(b []byte, progress func()) error {
	for piece := range slices.Chunk(b, wire.LongBody) {
		if _, err := s.w.Write(piece); err != nil {
			return err
		}
		progress()
	}
	return nil
}

// subscriberLag is how many events or log entries a subscriber may lag behind.
const subscriberLag = 256

// Hub spreads events to subscribers. The zero value is ready for use. It starts
// no goroutine that outlives its subscriber's context.
type Hub struct{ events fanOut[Event] }

// Publish hands e to every subscriber. It never blocks: one whose buffer is full
// loses its subscription, so that it notices that it has missed something.
func (h *Hub) Publish(e Event) { h.events.publish(e) }

// Subscribe returns the events from now on. The channel is closed when ctx ends,
// when the subscriber lags by more than its buffer, or when the hub closes.
func (h *Hub) Subscribe(ctx context.Context) <-chan Event { return h.events.subscribe(ctx) }

// HasSubscribers reports whether a published event would reach anyone.
func (h *Hub) HasSubscribers() bool {
	h.events.mu.Lock()
	defer h.events.mu.Unlock()
	return len(h.events.subs) > 0
}

// Close ends all subscriptions, and every later one at once.
func (h *Hub) Close() { h.events.close() }

// fanOut is a Hub of any type.
type fanOut[T any] struct {
	mu     sync.Mutex      // held only to add, remove and send, which never blocks
	subs   map[chan T]bool // whoever removes a channel closes it
	closed bool
}

func (f *fanOut[T]) publish(v T) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for ch := range f.subs {
		select {
		case ch <- v:
		default:
			f.drop(ch)
		}
	}
}

func (f *fanOut[T]) subscribe(ctx context.Context) <-chan T {
	ch := make(chan T, subscriberLag)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || ctx.Err() != nil {
		close(ch)
		return ch
	}
	if f.subs == nil {
		f.subs = make(map[chan T]bool)
	}
	f.subs[ch] = true
	context.AfterFunc(ctx, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.drop(ch)
	})
	return ch
}

func (f *fanOut[T]) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	for ch := range f.subs {
		f.drop(ch)
	}
}

// drop ends a subscription, unless it has ended. The caller holds mu.
func (f *fanOut[T]) drop(ch chan T) {
	if f.subs[ch] {
		delete(f.subs, ch)
		close(ch)
	}
}

// WatchFunc opens the change feed of a bucket.
type WatchFunc func(ctx context.Context, bucket string, prefix []byte, from feed.Position) (*feed.Watcher, error)

// KeyChange is an event of GET /v1/watch.
type KeyChange struct {
	Event    string    `json:"event"` // set, del, expired, incrby, hset …
	Key      string    `json:"key"`
	Value    *string   `json:"value,omitempty"`    // absent if deleted or omitted
	Encoding string    `json:"encoding,omitempty"` // base64, for both, if key or value is not UTF-8
	Hash     bool      `json:"hash,omitempty"`     // the value is a hash, as JSON
	Deleted  bool      `json:"deleted,omitempty"`
	Omitted  bool      `json:"omitted,omitempty"` // the value was too large for the feed
	Expires  time.Time `json:"expires,omitzero"`
	Time     time.Time `json:"time"`
}

func keyChange(c *feed.Change) KeyChange {
	k := KeyChange{Event: c.Event, Hash: c.Fields != nil, Deleted: c.Deleted, Omitted: c.Omitted, Expires: c.Expires.UTC(), Time: c.Time.UTC()}
	text := func(b []byte) string { return string(b) }
	if !utf8.Valid(c.Key) || !utf8.Valid(c.Value) {
		text = base64.StdEncoding.EncodeToString
		k.Encoding = "base64"
	}
	k.Key = text(c.Key)
	if !c.Deleted && !c.Omitted {
		k.Value = new(text(c.Value))
	}
	return k
}

// getWatch streams a bucket's changes. An error ends the stream; if it lasts, the client gets it as a
// problem document when it reconnects.
func (a *api) getWatch(w http.ResponseWriter, r *http.Request) {
	if a.Watch == nil {
		problem.Write(w, r, wire.Errorf(wire.NotSupported, "this node has no key/value service"))
		return
	}
	release, err := a.streams.keep(r, 0)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	defer release()
	s, ok := a.streams.open(w, r, a.streams.watchLimit())
	if ok {
		defer s.close()
	} else if r.Method != http.MethodHead {
		return
	}
	query := r.URL.Query()
	from := feed.Position(cmp.Or(r.Header.Get("Last-Event-ID"), query.Get("from")))
	watcher, err := a.Watch(r.Context(), cmp.Or(query.Get("bucket"), defaultBucket), []byte(query.Get("prefix")), from)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	for ok && err == nil && s.ctx.Err() == nil {
		err = s.send(fmt.Sprintf("id: %s\n\n", watcher.Position()))
		if err == nil {
			err = a.streams.changes(s, watcher)
		}
	}
	if ok && s.ctx.Err() == nil {
		_ = s.send(fmt.Sprintf(": %q\n\n", err)) // the client may have gone
	}
}

// changes sends changes until the next heartbeat is due.
func (all *streamSet) changes(s stream, watcher *feed.Watcher) error {
	ctx, cancel := context.WithTimeout(s.ctx, streamBeat)
	defer cancel()
	for {
		err := all.change(ctx, s, watcher)
		if ctx.Err() != nil && (err == nil || errors.Is(err, ctx.Err())) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// change sends the next change. A large one waits for room among those of the other streams.
func (all *streamSet) change(ctx context.Context, s stream, watcher *feed.Watcher) error {
	size, err := watcher.Wait(ctx)
	if err != nil {
		return err
	}
	room := all.roomFor(size)
	held, err := room.await(ctx, size)
	if err != nil {
		return err
	}
	data, err := nextChange(ctx, watcher)
	if err != nil {
		held.release()
		return err
	}
	p := room.pack(data, asItIs, size, held) // it has the room
	err = s.deliver("event: change\ndata: ", p, fmt.Sprintf("\nid: %s\n\n", watcher.Position()))
	p.leave()
	if err == nil && !watcher.Buffered() {
		err = s.rc.Flush()
	}
	return err
}

// nextChange returns the next change as JSON.
func nextChange(ctx context.Context, watcher *feed.Watcher) ([]byte, error) {
	c, err := watcher.Next(ctx)
	if err != nil {
		return nil, err
	}
	return json.Marshal(keyChange(&c))
}
