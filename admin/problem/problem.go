package problem

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/fact"
)

// ContentType is the media type of every problem document.
const ContentType = "application/problem+json"

// Problem is an error document. Code is stable and made for machines; Detail and
// Hint are made for people and may change.
type Problem struct {
	Type       string
	Title      string
	Status     int
	Code       string
	Detail     string         // what happened, this time
	Hint       string         // what to do about it; may be empty
	RetryAfter int            // Retry-After header, in seconds; 0 for none
	Allow      string         // Allow header; empty for none
	Extra      map[string]any // further members of the document
}

// Extended is an error with further members for its problem document.
type Extended struct {
	Err   error
	Extra map[string]any // snake_case names, distinct from the standard members
}

func (e *Extended) Error() string { return e.Err.Error() }

// Unwrap is the error that is extended.
func (e *Extended) Unwrap() error { return e.Err }

// Refusal is an HTTP-specific error, which has no code in package wire.
type Refusal struct {
	Code   string // one of Codes
	Detail string
	Allow  string // allowed methods, for the Allow header
}

// Codes maps the codes of a Refusal to HTTP statuses.
var Codes = map[string]int{
	CrossOrigin:       http.StatusForbidden,
	Host:              http.StatusForbidden,
	MethodNotAllowed:  http.StatusMethodNotAllowed,
	ExpectationFailed: http.StatusExpectationFailed,
	HeaderTooLarge:    http.StatusRequestHeaderFieldsTooLarge,
	HTTPVersion:       http.StatusHTTPVersionNotSupported,
	UnknownService:    http.StatusNotFound,
	UnknownMethod:     http.StatusNotFound,
	InternalMethod:    http.StatusForbidden,
}

// The codes of a Refusal.
const (
	CrossOrigin       = "cross_origin"
	Host              = "host"
	MethodNotAllowed  = "method_not_allowed"
	ExpectationFailed = "expectation_failed"
	HeaderTooLarge    = "header_too_large"
	HTTPVersion       = "http_version"
	UnknownService    = "unknown_service"
	UnknownMethod     = "unknown_method"
	InternalMethod    = "internal_method"
)

// KeyReused is the member "reason" of the bad_request for an idempotency key that belongs to another request.
const KeyReused = "idempotency_key_reused"

func (r *Refusal) Error() string { return r.Detail }

// NotAllowed returns the 405 error for r. allow lists the methods of its path.
func NotAllowed(r *http.Request, allow string) *Refusal {
	return &Refusal{MethodNotAllowed, fmt.Sprintf("%s is not possible on %.200s: %s are", r.Method, r.URL.EscapedPath(), allow), allow}
}

// From makes the problem of err. An error that is neither a Refusal nor a *wire.Error inside
// becomes deadline, too_large or internal.
func From(err error) Problem {
	if r, ok := errors.AsType[*Refusal](err); ok {
		return Problem{Type: "urn:ringcore:problem:" + r.Code, Title: http.StatusText(Codes[r.Code]), Status: Codes[r.Code], Code: r.Code, Detail: r.Detail, Allow: r.Allow}
	}
	if p, ok := declared(err); ok {
		return p
	}
	code, detail := classify(err)
	p := Problem{
		Type:   "urn:ringcore:problem:" + code.String(),
		Title:  strings.ReplaceAll(code.String(), "_", " "),
		Status: code.HTTPStatus(),
		Code:   code.String(),
		Detail: detail,
		Hint:   hint(code),
	}
	if code == wire.QuorumNotMet && fact.TooFewReplicas.In(err) {
		p.Hint = "The request did not run. Ask for fewer replicas, here or in the bucket's properties, or add replicas."
	}
	if code == wire.Overload || code == wire.ShuttingDown {
		p.RetryAfter = 1
	}
	if x, ok := errors.AsType[*Extended](err); ok {
		p.Extra = x.Extra
	}
	if errors.Is(err, wire.ErrKeyReused) {
		p.Extra = map[string]any{"reason": KeyReused}
		p.Detail = strings.TrimSuffix(p.Detail, ": nothing was done; give each request a key of its own") // the advice of release 773a523
		p.Hint = "The first request with this Idempotency-Key has run. Use a new one only for a request that should run as well."
	}
	return p
}

// declared makes the problem of an error that a service's author has declared.
func declared(err error) (Problem, bool) {
	e := wire.EncodeDeclared(err)
	if e == nil && !errors.As(err, &e) {
		return Problem{}, false
	}
	d, text, ok := e.Declared()
	return Problem{Type: "urn:ringcore:service:" + d.Code, Title: d.Error(), Status: d.Status, Code: d.Code, Detail: text}, ok
}

// classify finds the code of err and what to tell about it.
func classify(err error) (wire.Code, string) {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		if e.Code != wire.OK {
			return e.Code, strings.TrimPrefix(err.Error(), e.Code.String()+": ") // the document has the code already
		}
		return wire.Internal, err.Error()
	}
	if big, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return wire.TooLarge, "the body has more than the " + strconv.FormatInt(big.Limit, 10) + " bytes that are allowed"
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return wire.Deadline, err.Error()
	}
	return wire.Internal, err.Error()
}

// mayHaveRun is the advice after an error that leaves a write's outcome open. A read does not settle it.
const mayHaveRun = "A write may have taken effect, or may still do so. Repeat it only if running it twice does no harm, " +
	"or if it is a service's command and has the same Idempotency-Key as before. A read can be repeated."

// hint is what the caller of a failed request should do.
func hint(c wire.Code) string {
	switch c {
	case wire.Unavailable, wire.NotReadable:
		return "The data may exist on nodes that cannot be reached now. Try again, or see `ringcore cluster status`."
	case wire.QuorumNotMet:
		return "Fewer replicas answered than asked. " + mayHaveRun
	case wire.Unmet:
		return "Nothing was written. Read the key, and decide anew."
	case wire.DataLoss:
		return `Nothing was changed. Bring back who has the data, if that can be; to go on without it pass "accept_loss":true (--accept-loss).`
	case wire.Overload:
		return "A queue is full. Wait before you try again."
	case wire.DiskFull:
		return "The disk of a node is full. Nothing was written. Make room on it, or let another node join; see /readyz."
	case wire.Deadline:
		return "Allow more time with timeout=. " + mayHaveRun
	case wire.Maybe:
		return mayHaveRun
	case wire.ShuttingDown:
		return "This node is stopping. Ask another one."
	case wire.Unauthenticated:
		return "Send the header `Authorization: Bearer TOKEN`, or a client certificate. An administrator makes a token with `ringcore user add`."
	case wire.Forbidden:
		return "Use the credentials of a user with that role. An administrator sees the roles with `ringcore user list`."
	case wire.ServiceError:
		return "The service returned this error. Nothing was written."
	case wire.Internal:
		return "A service's code has panicked, or Ringcore has a bug. The log of the node that ran the request says more."
	}
	return ""
}

// MarshalJSON writes the document with its further members.
func (p Problem) MarshalJSON() ([]byte, error) {
	m := map[string]any{}
	maps.Copy(m, p.Extra)
	m["type"] = p.Type
	m["title"] = p.Title
	m["status"] = p.Status
	m["code"] = p.Code
	if p.Detail != "" {
		m["detail"] = p.Detail
	}
	if p.Hint != "" {
		m["hint"] = p.Hint
	}
	return json.Marshal(m)
}

// Write answers r with the problem of err, as an event if [Problem.AsEvent] says so. The answer must not have begun.
func Write(w http.ResponseWriter, r *http.Request, err error) {
	p := From(err)
	body, jsonErr := json.Marshal(p)
	if jsonErr != nil { // an Extra that JSON cannot express
		p.Extra = nil
		body, _ = json.Marshal(p)
	}
	if p.AsEvent(r) {
		writeEvent(w, r, body)
		return
	}
	h := w.Header()
	h.Set("Content-Type", ContentType)
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Length", strconv.Itoa(len(body)+1)) // a client that is still sending can tell that the response is complete
	if p.RetryAfter > 0 {
		h.Set("Retry-After", strconv.Itoa(p.RetryAfter))
	}
	if p.Status == http.StatusUnauthorized {
		h.Set("WWW-Authenticate", `Bearer realm="ringcore"`)
	}
	if p.Allow != "" {
		h.Set("Allow", p.Allow)
	}
	w.WriteHeader(p.Status)
	if r == nil || r.Method != http.MethodHead {
		_, _ = w.Write(append(body, '\n')) // the caller has gone: nothing to do about it
	}
}
