package httpguard

import (
	"errors"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"time"
)

const (
	// A body may fall bodyPatience behind a rate of 1 KiB/s. So a long upload may take any time, and a trickle may not.
	bodyPatience    = time.Minute
	patiencePerByte = time.Second / (1 << 10)

	// keptBody is how much of a body a handler is taken to keep in memory. It is the limit of Request.ParseForm.
	keptBody = 10 << 20
)

// upload is the state of a request's body.
type upload struct {
	complete  atomic.Bool  // it was read to its end, or there is none
	withheld  atomic.Bool  // the client waits for 100 Continue, which the first read sends
	closed    atomic.Bool  // by the handler
	uncharged atomic.Int64 // bytes that will still be charged to the Port

	// Owned by the reader.
	patience time.Duration
	err      error // ends all reads: after an error, net/http may report the end of a body that has not ended
}

func (u *upload) begin(r *http.Request) {
	u.complete.Store(r.Body == nil || r.Body == http.NoBody || r.ProtoMajor == 2 && r.ContentLength == 0)
	u.withheld.Store(r.Header.Get("Expect") != "")
	u.uncharged.Store(keptBody)
	u.patience = bodyPatience
}

// ChargesBody says that the handler of r bounds the memory of the body itself.
func ChargesBody(r *http.Request) {
	if x := exchangeOf(r); x != nil {
		x.upload.uncharged.Store(0)
	}
}

// body is an exchange as the Body of its request.
type body struct{ *exchange }

func (x *exchange) body() io.ReadCloser {
	if x.upload.complete.Load() {
		return http.NoBody
	}
	return body{x}
}

func (b body) Read(p []byte) (n int, err error) {
	u := &b.upload
	if u.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	if u.err != nil {
		return 0, u.err
	}
	u.withheld.Store(false)
	n, err = b.readInTime(p)
	if err == io.EOF {
		u.complete.Store(true)
	}
	if n > 0 && !b.charge(n) {
		err = errNoRoom
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) { // a handler may set a later one
		u.err = err
	} else if b.isServing() {
		b.port.guard.Reached(BodyDeadline, "peer", b.r.RemoteAddr)
	}
	return n, err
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

func (b body) setReadDeadline(t time.Time) {
	if !b.in.ownDeadline.Load() {
		_ = b.setDeadline(b.rc.SetReadDeadline, t) // fails only without a connection, or when reads fail anyway
	}
}

func (b body) charge(n int) bool {
	if b.upload.uncharged.Load() <= 0 {
		return true
	}
	b.upload.uncharged.Add(-int64(n))
	return b.port.take(b.exchange, n, false)
}

// Close leaves a body of HTTP/1.1 to the end of the request: net/http would read its rest without a deadline.
func (b body) Close() error {
	b.upload.closed.Store(true)
	if b.r.ProtoMajor == 1 {
		return nil
	}
	return b.r.Body.Close()
}
