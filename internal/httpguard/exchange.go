package httpguard

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
)

const (
	lingerTime = 10 * time.Second // for the rest of a body that was answered early
	closeTime  = time.Second      // for what is left to read or write of a request that is given up

	// A client is late once it has been waited for longer than its credit. That starts at socket.HandshakeGrace, and grows
	// with the bytes that the client moves, so that a trickle does not count as progress.
	creditPerByte = time.Second / (8 << 10)
	mostCredit    = 2 * time.Second
)

// exchange is one guarded request with its response.
type exchange struct {
	port  *Port
	place place
	conn  *conn // nil unless it has come through Listen
	r     *http.Request
	w     http.ResponseWriter
	rc    *http.ResponseController

	in, out  direction
	upload   upload
	duplex   atomic.Bool // the handler has called EnableFullDuplex
	hijacked atomic.Bool
	events   atomic.Bool // it counts among the event streams of conn

	// Owned by whoever writes the response.
	status     int       // 0 until the header is written
	buffered   bool      // there were writes since the last flush
	streams    bool      // the handler has flushed
	closeAsked bool      // the client or the handler has said Connection: close
	lingers    bool      // the rest of the body has its deadline
	writeUntil time.Time // the guard's deadline

	mu    sync.Mutex // held while a deadline is set; guards the rest
	phase phase
	waits int // reads and writes that wait for the client
}

type phase uint8

const (
	serving     phase = iota
	interrupted       // its deadlines have passed for good
	detached          // the handler has returned, or has taken the connection over
)

// direction is the client's progress with the body, or with the response.
type direction struct {
	credit      time.Duration // owned by the reader or the writer
	due         atomic.Int64  // when the client is late, in Unix nanoseconds; 0 while it is not waited for
	ownDeadline atomic.Bool   // the handler has set a deadline, which replaces the guard's
}

func newExchange(p *Port, w http.ResponseWriter, r *http.Request) *exchange {
	x := &exchange{port: p, r: r, w: w, rc: http.NewResponseController(w)}
	x.conn, _ = r.Context().Value(connKey{}).(*conn)
	x.in.credit = socket.HandshakeGrace
	x.out.credit = socket.UnusedGrace
	x.upload.begin(r)
	return x
}

// await runs a read or a write, during which the request and its connection may be evicted.
func (x *exchange) await(d *direction, move func() (int, error)) (int, error) {
	began := time.Now()
	d.due.Store(began.Add(d.credit).UnixNano())
	x.countWaits(+1, d.credit)
	n, err := move()
	x.countWaits(-1, 0)
	d.due.Store(0)
	d.credit = min(d.credit-time.Since(began)+time.Duration(n)*creditPerByte, mostCredit)
	return n, err
}

// countWaits has the request protect its connection only while it does not wait.
func (x *exchange) countWaits(change int, credit time.Duration) {
	if x.conn == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	before := x.waits
	x.waits += change
	switch {
	case x.phase == detached:
	case before == 0:
		x.conn.unprotect(credit)
	case x.waits == 0:
		x.conn.protect()
	}
}

// setDeadline calls set, unless that would undo an interrupt or reach another request.
func (x *exchange) setDeadline(set func(time.Time) error, t time.Time) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.phase != serving {
		return errNoRoom
	}
	return set(t)
}

// setGuardDeadline is setDeadline, unless the handler has set its own for d.
func (x *exchange) setGuardDeadline(d *direction, set func(time.Time) error, t time.Time) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.phase != serving || d.ownDeadline.Load() {
		return nil
	}
	return set(t)
}

// interrupt makes the request's reads and writes fail.
func (x *exchange) interrupt() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.phase != serving {
		return
	}
	x.phase = interrupted
	past := time.Now().Add(-time.Second)
	_ = x.rc.SetWriteDeadline(past) // both fail only for writers without a connection
	_ = x.rc.SetReadDeadline(past)
}

func (x *exchange) isServing() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.phase == serving
}

// bodyLeft reports whether the next bytes of the connection still belong to this request.
func (x *exchange) bodyLeft() bool { return x.r.ProtoMajor == 1 && !x.upload.complete.Load() }

// decideReuse must precede the header of each response. If net/http reused a connection with a body left, it would take
// that for the next request. And busy connections, which are never idle for long, must give way to those that wait.
func (x *exchange) decideReuse() {
	if x.bodyLeft() || x.conn.shouldGiveWay() {
		x.w.Header().Set("Connection", "close")
	}
}

// countEventStream precedes decideReuse for a response that may go on.
func (x *exchange) countEventStream() {
	if x.conn != nil && x.r.ProtoMajor == 2 && strings.HasPrefix(x.w.Header().Get("Content-Type"), "text/event-stream") {
		x.events.Store(true)
		x.conn.eventStreams.Add(1)
	}
}

// finish follows a handler that has returned.
func (x *exchange) finish() {
	if x.status == 0 {
		x.decideReuse()
	}
	switch {
	case !x.isServing():
	case x.bodyLeft():
		x.linger()
	case x.r.ProtoMajor == 2 && x.buffered && x.r.Method != http.MethodHead:
		_ = x.flush() // net/http would wait for the client's window outside all limits
	}
}

// linger discards the rest of the body for a limited time. Most clients send the whole body before they read, and would
// miss the response if the connection closed. Others stop sending, so they must be able to tell that the response is complete.
func (x *exchange) linger() {
	if x.upload.withheld.Load() {
		return
	}
	err := response{x}.SetReadDeadline(time.Now().Add(lingerTime))
	if err != nil {
		return
	}
	x.lingers = true
	x.upload.closed.Store(true) // for a goroutine that has outlived the handler
	x.conn.expectNoHead()
	if x.status == 0 || x.w.Header().Get("Content-Length") == "" {
		return // net/http completes the response, and then discards a short body
	}
	_ = x.flush()                                // if the client has gone, reading fails too
	_, _ = x.await(&x.out, func() (int, error) { // a client that stops sending has read the response
		_, err := io.Copy(io.Discard, x.r.Body)
		return 0, err
	})
}

// end leaves deadlines for what net/http still writes and discards. It also follows a panic.
func (x *exchange) end() {
	if x.r.ProtoMajor == 2 {
		x.clearOwnDeadlines()
	} else {
		x.extendWriteDeadline()
	}
	if x.bodyLeft() && !x.lingers {
		_ = x.setDeadline(x.rc.SetReadDeadline, time.Now().Add(closeTime))
	}
	if x.events.Load() {
		x.conn.eventStreams.Add(-1)
	}
	x.detach()
}

// clearOwnDeadlines is for HTTP/2, where finish leaves nothing that waits for the client's window. A deadline that was set
// after the client has reset its stream is a timer that nobody stops, and keeps the unread body in memory.
func (x *exchange) clearOwnDeadlines() {
	if x.in.ownDeadline.Load() {
		_ = x.setDeadline(x.rc.SetReadDeadline, time.Time{}) // both fail only where no deadline is pending
	}
	if x.out.ownDeadline.Load() {
		_ = x.setDeadline(x.rc.SetWriteDeadline, time.Time{})
	}
}

// detach frees what the request holds. It may be called again.
func (x *exchange) detach() {
	x.port.release(x)
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.phase != detached {
		x.conn.endRequest(x.waits == 0)
	}
	x.phase = detached
}
