package client

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/internal/platform/outbox"
	"github.com/ringcore/ringcore/internal/tracing"
)

// Bounds of one connection.
const (
	linkInFlight   = 1000    // requests without an answer; further ones wait. A node takes 1024.
	linkKeepBuffer = 1 << 20 // a longer request buffer is not kept
	gatherFrom     = 4       // requests in flight to a node, from which the next one lingers
)

// link is a connection to one node, shared by all callers. A writer goroutine runs its outbox, and a reader
// goroutine delivers the replies. Requests share system calls in three ways:
//
//   - a caller writes its own request, together with what others have queued;
//   - the reader holds the client's cork until the callers that it has woken have run, and then
//     writes their next requests;
//   - a request lingers until its node's next answer if a few are in flight to it already.
type link struct {
	nc     net.Conn
	client *Client
	peer   *peer
	slots  chan struct{} // holds one element for each request under way
	failed atomic.Bool   // err is set
	heard  atomic.Bool   // the node has shown activity since the last tick
	quiet  int           // consecutive ticks without activity; used only by tend
	mute   int           // consecutive ticks with waiting callers and no new request; used only by tend
	told   uint64        // id of the newest request when mute was reset

	shares keyShares // of slots

	woken sync.WaitGroup // callers that have an answer and have not run since

	frames      *wire.Reader // reader only
	movingUntil atomic.Int64 // since Client.born; see noteProgress

	out      *outbox.Outbox
	window   backlog.Window
	waiting  backlog.Queue // commands, for room in window
	latency  outbox.Latency
	traces   tracing.Peer
	canAwait bool // it knows wire.OpAwait

	mu      sync.Mutex // held to queue a frame or look up a call, never across I/O
	calls   map[uint64]*call
	awaits  map[uint64]func(answer) // see follow.go
	recent  int                     // how many of calls have ids above overdue
	overdue uint64                  // the newest id when requests last lingered in vain
	last    uint64                  // id of the newest request
	asked   bool                    // a request was sent since the last tick
	pinging uint64                  // id of the ping under way, sent at pingedAt; 0 if none is
	err     error                   // why the link is broken; set once
	retired error                   // if set, close with this error once no call is pending

	pingedAt time.Time
	timer    *time.Timer   // calls expire
	expiry   time.Duration // when it does; never if it is not set
}

// newLink returns the link over nc to a node that has announced caps.
func newLink(c *Client, p *peer, nc net.Conn, caps ...string) *link {
	l := &link{
		nc:       nc,
		client:   c,
		peer:     p,
		slots:    make(chan struct{}, linkInFlight),
		calls:    map[uint64]*call{},
		awaits:   map[uint64]func(answer){},
		traces:   tracing.PeerOf(caps),
		canAwait: slices.Contains(caps, wire.CapAwait),
		expiry:   never,
	}
	l.shares.byKey = map[uint64]keyShare{}
	l.out = outbox.New(nc, outbox.Config{Cork: &c.cork, Caps: caps, Off: c.off, Progress: &l.heard, Overdue: l.ignoreSlowCalls})
	l.frames = wire.NewReader(l, wire.MaxBody)
	l.timer = time.AfterFunc(time.Hour, l.expire)
	l.timer.Stop()
	return l
}

// ignoreSlowCalls keeps further requests from lingering behind those in flight now.
func (l *link) ignoreSlowCalls() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recent = 0
	l.overdue = l.last
}

// send queues the request that c holds, and writes it unless somebody else is about to.
func (l *link) send(h *wire.Header, c *call) error {
	l.mu.Lock()
	if err := cmp.Or(l.err, l.spent()); err != nil {
		l.mu.Unlock()
		return fmt.Errorf("%w: %w", errUnsent, err)
	}
	l.last++
	h.ID = l.last
	h.Sent = wire.SentAt(c.sent)
	flush, shared := l.out.Push(h, c.body, c.item != nil || l.recent >= gatherFrom && !l.client.off.Has(fastpath.Linger))
	l.count(c)
	if shared {
		c.body = nil
	}
	c.id = h.ID
	l.calls[h.ID] = c
	l.expireBy(c.due)
	l.asked = true
	l.recent++
	l.mu.Unlock()
	if flush {
		l.out.Flush()
	}
	return nil
}

// broken reports whether no request can be sent any more.
func (l *link) broken() bool { return l.failed.Load() }

// retire closes the link with err as soon as no call is pending.
func (l *link) retire(err error) {
	l.mu.Lock()
	l.retired = err
	spent := l.spent()
	l.mu.Unlock()
	if spent != nil {
		l.fail(spent)
	}
}

// spent returns the error to close with, if the link is retired and no call is pending; else
// nil. l.mu is held.
func (l *link) spent() error {
	if len(l.calls) > 0 {
		return nil
	}
	return l.retired
}

// fail breaks the link for the reason err, once, and tells everybody who waits.
func (l *link) fail(err error) {
	l.mu.Lock()
	if l.err != nil {
		l.mu.Unlock()
		return
	}
	l.err = err
	l.failed.Store(true)
	l.timer.Stop()
	calls, awaits := l.calls, l.awaits
	l.calls, l.awaits = nil, nil
	l.out.Close()
	l.mu.Unlock()
	l.peer.unmeasured()
	l.client.learnSoon() // even when idle: once all known nodes are replaced, none is left to ask
	_ = l.nc.Close()     // wakes reader and writer
	outcome := errLost
	if errors.Is(err, errGoAway) {
		outcome = errUnsent
	}
	for _, c := range calls {
		c.done <- answer{err: fmt.Errorf("%w: %w", outcome, err), item: c.item}
	}
	for _, done := range awaits {
		done(answer{err: fmt.Errorf("%w: %w", outcome, err)})
	}
}

// Read records that the node sent something, once per read and not per frame.
func (l *link) Read(p []byte) (int, error) {
	n, err := l.nc.Read(p)
	if n > 0 {
		l.heard.Store(true)
	}
	if n > 0 && l.frames.Long() {
		l.noteProgress()
	}
	return n, err
}

// write is the writer's goroutine.
func (l *link) write() {
	if err := l.out.Run(); err != nil {
		l.fail(fmt.Errorf("write to %s: %w", l.peer.name, err))
	}
}

// read is the reader's goroutine.
func (l *link) read() {
	batch := outbox.Batch{Frames: l.frames, Out: l.out, Ending: l.woken.Wait}
	defer batch.End()
	for {
		f, err := batch.Next()
		if err == nil && f.Kind != wire.KindReply {
			err = fmt.Errorf("a frame of kind %d where a reply was expected", f.Kind)
		}
		if err == nil && f.Code == wire.ShuttingDown && f.Flags&wire.FlagLast != 0 {
			err = errGoAway
		}
		if err != nil {
			l.fail(fmt.Errorf("read from %s: %w", l.peer.name, err))
			return
		}
		l.client.noteEpoch(f.Epoch)
		end := l.deliver(f.ID, answer{code: f.Code, epoch: f.Epoch, body: f.Body, woken: &l.woken})
		l.window.Arrive(end)
	}
}
