package httpguard

import (
	"io"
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
		w.closeAsked = w.r.Close || w.Header().Get("Connection") == "close"
		w.countEventStream()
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
	err := w.flush()
	if !w.streams {
		w.streams = true
		w.settleBody()
	}
	return err
}

func (x *exchange) flush() error {
	x.buffered = false
	x.extendWriteDeadline()
	defer x.rest()
	_, err := x.await(&x.out, func() (int, error) { return 0, x.rc.Flush() })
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
	_ = x.setGuardDeadline(&x.out, x.rc.SetWriteDeadline, t) // fails only without a connection, or when writes fail anyway
}

// SetReadDeadline implements that of http.ResponseController.
func (w response) SetReadDeadline(t time.Time) error {
	err := w.setOwnDeadline(&w.in, w.rc.SetReadDeadline, t)
	w.noteHiddenConnection(err)
	return err
}

// SetWriteDeadline implements that of http.ResponseController.
func (w response) SetWriteDeadline(t time.Time) error {
	return w.setOwnDeadline(&w.out, w.rc.SetWriteDeadline, t)
}

// setOwnDeadline sets a deadline that replaces the guard's.
func (w response) setOwnDeadline(d *direction, set func(time.Time) error, t time.Time) error {
	if w.hijacked.Load() {
		return set(t)
	}
	d.ownDeadline.Store(true)
	return w.setDeadline(set, t)
}

// EnableFullDuplex implements that of http.ResponseController.
func (w response) EnableFullDuplex() error {
	w.duplex.Store(true)
	return w.rc.EnableFullDuplex()
}

// WriteString implements io.StringWriter.
func (w response) WriteString(s string) (int, error) { return w.Write([]byte(s)) }

// ReadFrom implements io.ReaderFrom.
func (w response) ReadFrom(r io.Reader) (int64, error) { return io.Copy(struct{ io.Writer }{w}, r) }

// Push implements http.Pusher.
func (w response) Push(target string, opts *http.PushOptions) error {
	if pusher, ok := w.w.(http.Pusher); ok {
		return pusher.Push(target, opts)
	}
	return http.ErrNotSupported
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
