package httpguard

import (
	"bufio"
	"net"
	"net/http"
	"time"
)

// A client has WriteTimeout to read each WritePiece of a response; at least half of that time is granted.
const (
	WriteTimeout = time.Minute
	WritePiece   = 128 << 10
)

// response is an exchange as a ResponseWriter. It has the optional methods that frameworks assert.
type response struct{ *exchange }

func (w response) Header() http.Header { return w.w.Header() }

func (w response) WriteHeader(status int) {
	if status >= http.StatusOK {
		w.begin(status)
	}
	w.w.WriteHeader(status)
}

// begin precedes whatever may send the header.
func (w response) begin(status int) {
	if w.status == 0 {
		w.status = status
		w.decideReuse()
	}
}

func (w response) Write(b []byte) (n int, err error) {
	w.begin(http.StatusOK)
	w.buffered = true
	defer w.rest()
	for {
		piece := b[n:min(len(b), n+WritePiece)]
		w.extendWriteDeadline()
		m, err := w.await(&w.out, func() (int, error) { return w.w.Write(piece) })
		n += m
		if err != nil || n == len(b) {
			return n, err
		}
	}
}

// FlushError implements Flush of http.ResponseController.
func (w response) FlushError() error {
	w.begin(http.StatusOK)
	w.buffered = false
	w.extendWriteDeadline()
	defer w.rest()
	_, err := w.await(&w.out, func() (int, error) { return 0, w.rc.Flush() })
	return err
}

// Flush implements http.Flusher. The next write reports its failure.
func (w response) Flush() { _ = w.FlushError() }

// extendWriteDeadline renews the guard's deadline once half of it has passed.
func (x *exchange) extendWriteDeadline() {
	if now := time.Now(); x.writeUntil.Sub(now) < WriteTimeout/2 {
		x.setWriteDeadline(now.Add(WriteTimeout))
	}
}

// rest ends the deadline of HTTP/2, which would reset the stream even while nothing is being written.
func (x *exchange) rest() {
	if x.r.ProtoMajor == 2 {
		x.setWriteDeadline(time.Time{})
	}
}

func (x *exchange) setWriteDeadline(t time.Time) {
	x.writeUntil = t
	if !x.out.ownDeadline.Load() {
		_ = x.setDeadline(x.rc.SetWriteDeadline, t) // fails only without a connection, or when writes fail anyway
	}
}

// SetReadDeadline implements that of http.ResponseController.
func (w response) SetReadDeadline(t time.Time) error {
	w.in.ownDeadline.Store(true)
	return w.setDeadline(w.rc.SetReadDeadline, t)
}

// SetWriteDeadline implements that of http.ResponseController.
func (w response) SetWriteDeadline(t time.Time) error {
	w.out.ownDeadline.Store(true)
	return w.setDeadline(w.rc.SetWriteDeadline, t)
}

// Hijack implements http.Hijacker. The connection leaves all limits, since its protocol is not known.
func (w response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, buffers, err := w.rc.Hijack()
	if err == nil {
		w.detach()
		w.conn.leave()
	}
	return c, buffers, err
}

// CloseNotify implements http.CloseNotifier.
func (w response) CloseNotify() <-chan bool {
	if notifier, ok := w.w.(interface{ CloseNotify() <-chan bool }); ok {
		return notifier.CloseNotify()
	}
	return nil
}

// Unwrap lets http.ResponseController reach the connection.
func (w response) Unwrap() http.ResponseWriter { return w.w }

// CanFlush reports whether w can send a part of a response. It writes nothing.
func CanFlush(w http.ResponseWriter) bool {
	for {
		switch t := w.(type) {
		case response:
			w = t.w
		case http.Flusher, interface{ FlushError() error }:
			return true
		case interface{ Unwrap() http.ResponseWriter }:
			w = t.Unwrap()
		default:
			return false
		}
	}
}
