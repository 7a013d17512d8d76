package httpguard

import (
	"errors"
	"io"
	"net/http"
	"os"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/memory"
)

const (
	// A body may fall bodyPatience behind a rate of 1 KiB/s. So a long upload may take any time, and a trickle may not.
	bodyPatience    = time.Minute
	patiencePerByte = time.Second / (1 << 10)

	// keptBody is how much of a body a handler is taken to keep in memory. It is the limit of Request.ParseForm.
	keptBody = 10 << 20

	// shortBody is how much of an unread body net/http discards.
	shortBody = 256 << 10
)

// upload is the state of a request's body.
type upload struct {
	complete  atomic.Bool  // it was read to its end, or there is none
	withheld  atomic.Bool  // the client waits for 100 Continue, which the first read sends
	closed    atomic.Bool  // by the handler, or because the rest is discarded
	uncharged atomic.Int64 // bytes that will still be charged to the Port

	reading  sync.Mutex // guards the rest, and the credit of the direction in
	patience time.Duration
	buffer   readBuffer
	err      error // ends all reads: after an error, net/http may report the end of a body that has not ended
}

func (u *upload) begin(r *http.Request) {
	u.complete.Store(!hasBody(r))
	u.withheld.Store(r.Header.Get("Expect") != "")
	u.uncharged.Store(keptBody)
	u.patience = bodyPatience
}

// hasBody goes by the length, since HTTP/2 and middleware give each request a Body. Only in a request that no server has
// read can a length of 0 mean that it is unknown.
func hasBody(r *http.Request) bool {
	return r.Body != nil && r.Body != http.NoBody && (r.ContentLength != 0 || r.RequestURI == "")
}

// ChargesBody says that the handler of r bounds the memory of the body itself.
func ChargesBody(r *http.Request) {
	if x := exchangeOf(r); x != nil {
		x.upload.uncharged.Store(0)
	}
}

// body is an exchange as the Body of its request.
type body struct {
	*exchange
	trailer *http.Header // of the handler's copy of the request
}

func (x *exchange) body(trailer *http.Header) io.ReadCloser {
	if x.upload.complete.Load() {
		return http.NoBody
	}
	return body{x, trailer}
}

func (b body) Read(p []byte) (n int, err error) {
	u := &b.upload
	if u.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	u.reading.Lock()
	defer u.reading.Unlock()
	if u.err != nil {
		return 0, u.err
	}
	u.withheld.Store(false)
	n, err = b.readInTime(p)
	if u.closed.Load() { // some bytes before these may have been discarded
		return 0, http.ErrBodyReadAfterClose
	}
	if err == io.EOF {
		u.complete.Store(true)
		b.passTrailer()
	}
	if n > 0 && !b.charge(p[:n]) {
		err = errNoRoom
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) { // a handler may set a later one
		u.err = err
	} else if b.isServing() {
		b.port.guard.Reached(BodyDeadline, "peer", b.r.RemoteAddr)
	}
	return n, err
}

// passTrailer passes on trailers that were not announced, for which net/http has made a new map.
func (b body) passTrailer() {
	if *b.trailer == nil && b.r.Trailer != nil {
		*b.trailer = b.r.Trailer
	}
}

func (b body) readInTime(p []byte) (int, error) {
	u := &b.upload
	began := time.Now()
	b.setReadDeadline(began.Add(u.patience))
	n, err := b.await(&b.in, func() (int, error) { return b.r.Body.Read(p) })
	b.setReadDeadline(time.Time{}) // the handler's own time does not count
	u.patience = min(u.patience-time.Since(began)+time.Duration(n)*patiencePerByte, bodyPatience)
	return n, err
}

func (x *exchange) setReadDeadline(t time.Time) {
	err := x.setGuardDeadline(&x.in, x.rc.SetReadDeadline, t)
	x.noteHiddenConnection(err)
}

// noteHiddenConnection logs once if err, from setting a read deadline, means that bodies may take for ever.
func (x *exchange) noteHiddenConnection(err error) {
	if !errors.Is(err, http.ErrNotSupported) {
		return
	}
	srv, _ := x.r.Context().Value(http.ServerContextKey).(*http.Server)
	if srv == nil || srv.ReadTimeout > 0 {
		return
	}
	g := x.port.guard
	g.warnOfMiddleware.Do(func() {
		g.log.Warn("request bodies have no deadline, because a middleware's http.ResponseWriter hides the connection: " +
			"give it the method Unwrap() http.ResponseWriter, or set the server's ReadTimeout")
	})
}

// charge takes room for the bytes of one read. A handler that reads over earlier bytes has most likely passed those on,
// to a file or another server. It may also have copied them, so that is believed only while the heap has room.
func (b body) charge(read []byte) bool {
	u := &b.upload
	if u.uncharged.Load() <= 0 {
		return true
	}
	n := u.buffer.fill(read)
	if n < len(read) && !b.port.guard.heapHasRoom() {
		n = len(read)
	}
	u.uncharged.Add(-int64(n))
	return n == 0 || b.port.take(b.exchange, n, false)
}

// heapHasRoom reports whether the heap's objects, dead ones too, take less than half of the memory.
func heapHasRoom() bool {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64()) < memory.Allowed()/2
}

// readBuffer is the array into which a handler has last read.
type readBuffer struct {
	end    *byte // identifies it
	unused int   // bytes before its end that no read has reached
}

// fill notes a read, which must not be empty, and returns how many of its bytes have replaced no earlier ones.
func (b *readBuffer) fill(read []byte) int {
	end := &read[:cap(read)][cap(read)-1]
	if end != b.end {
		*b = readBuffer{end: end, unused: cap(read)}
	}
	before := b.unused
	b.unused = min(before, cap(read)-len(read))
	return min(before-b.unused, len(read))
}

// settleBody follows a handler's first flush, after which the response may go on for any time.
func (x *exchange) settleBody() {
	switch {
	case x.upload.complete.Load(), x.conn == nil:
	case x.r.ProtoMajor == 2, x.duplex.Load(): // a stream in both directions, whose client may have nothing to say
		if !x.in.ownDeadline.Load() {
			_ = response{x}.SetReadDeadline(time.Time{}) // fails only when reads fail anyway
		}
	case x.closeAsked, !x.sendsShortBody(): // net/http lets the handler read on
	default:
		x.discardBody(&x.out)
	}
}

// sendsShortBody reports whether the body comes unasked, and is not known to be long.
func (x *exchange) sendsShortBody() bool {
	return x.r.ContentLength < shortBody && x.r.Header.Get("Expect") == ""
}

// discardBody does what net/http would have done without the guard. Only after the end of the body does net/http watch
// the connection, and end the request's context when the client has gone.
func (x *exchange) discardBody(d *direction) {
	x.upload.closed.Store(true)
	x.setReadDeadline(time.Now().Add(bodyPatience))
	_, _ = x.await(d, func() (int, error) { return 0, x.r.Body.Close() }) // a failed read ends the context
	x.setReadDeadline(time.Time{})
}

// Close discards a short body of HTTP/1.1, under the guard's limits. It leaves others to the end of the request.
func (b body) Close() error {
	u := &b.upload
	u.closed.Store(true)
	if b.r.ProtoMajor != 1 {
		return b.r.Body.Close()
	}
	idle := u.reading.TryLock()
	if !idle { // a proxy closes a body while it is being read
		return nil
	}
	defer u.reading.Unlock()
	goesOn := u.err == nil && u.patience > 0
	if goesOn && b.conn != nil && b.sendsShortBody() && b.isServing() {
		b.discardBody(&b.in)
	}
	return nil
}
