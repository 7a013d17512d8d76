package admin

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/document"
)

// body is a request body whose bytes are charged to the memory budget from arrival until the
// response. Bytes that are announced but not yet sent cost nothing.
type body struct {
	io.ReadCloser
	account *memory.Account
	weight  int // bytes that are charged for each
}

func newBody(b *memory.Budget, r *http.Request) *body {
	return &body{ReadCloser: r.Body, account: memory.NewAccount(b), weight: 1}
}

// admit refuses a body that cannot fit now.
func (b *body) admit(length int64) error {
	length = max(length, 0) // -1 if unknown
	if err := b.account.Grow(b.weight * int(length)); err != nil {
		return err
	}
	b.release()
	return nil
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if refused := b.account.Grow(b.weight * n); refused != nil {
		b.release() // it is refused as a whole
		return n, refused
	}
	return n, err
}

func (b *body) release() { b.account.Release() }

// answer returns a handler that sends what fn returns: a JSON document, or the error as a problem document.
func answer(fn func(r *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, err := fn(r)
		if err != nil {
			problem.Write(w, r, err)
			return
		}
		writeJSON(w, r, http.StatusOK, v)
	}
}

// accept is answer for a request whose body is a JSON document.
func accept[Body any](fn func(r *http.Request, body Body) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		answer(func(r *http.Request) (any, error) {
			var body Body
			if err := readJSON(w, r, &body); err != nil {
				return nil, err
			}
			return fn(r, body)
		})(w, r)
	}
}

// readJSON reads the one JSON document of r's body into v. Unknown fields and
// anything behind the document are refused. The error is a *wire.Error.
func readJSON(w http.ResponseWriter, r *http.Request, v any) error {
	return readJSONUpTo(w, r, v, request.MaxJSON)
}

func readJSONUpTo(w http.ResponseWriter, r *http.Request, v any, limit int64) error {
	b, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if err != nil {
		return bodyError(err)
	}
	return decodeJSON(w, r, b, v)
}

// decodeJSON is readJSON for a body that has arrived whole.
func decodeJSON(w http.ResponseWriter, r *http.Request, b []byte, v any) error {
	if err := document.Strict(b, v); err != nil {
		return bodyError(err)
	}
	callerOf(r).body = v
	setReadDeadline(w, time.Time{}) // the deadline applies only to reading the body
	return nil
}

// bodyError converts a failure to read or decode a body to a *wire.Error.
func bodyError(err error) error {
	if refused, ok := errors.AsType[*wire.Error](err); ok {
		return refused
	}
	if tooLong, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return wire.Errorf(wire.TooLarge, "the body is longer than %d bytes", tooLong.Limit)
	}
	return wire.Errorf(wire.BadRequest, "the body: %v", err)
}

// writeJSON answers r with v, or with an error if JSON cannot express v.
func writeJSON(w http.ResponseWriter, r *http.Request, status int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		problem.Write(w, r, wire.Errorf(wire.Internal, "the request was carried out, but its answer cannot be written as JSON: %v", err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // an error means that the client has gone
}

// orEmpty makes an absent list [] in JSON, not null.
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}
