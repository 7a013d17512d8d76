package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/httpguard"
)

const (
	callMount = "/v1/services/" // also the pattern of all calls
	specName  = "openapi.json"

	callsOfUser = 256 // at a time: a quarter of a vnode's queue
)

// callPath is what a path under callMount names. The key is all the rest, so its slashes need no escape.
type callPath struct {
	service, method, key string
	hasMethod, hasKey    bool
}

func parseCallPath(r *http.Request) (p callPath) {
	rest, ok := strings.CutPrefix(r.URL.EscapedPath(), callMount)
	if !ok {
		return p
	}
	p.service, rest, p.hasMethod = strings.Cut(rest, "/")
	p.method, p.key, _ = strings.Cut(rest, "/")
	p.hasKey = p.key != ""
	for _, part := range []*string{&p.service, &p.method, &p.key} {
		*part, _ = url.PathUnescape(*part) // an escaped path is well-formed
	}
	return p
}

// isCall reports whether r is for serveCall. Calls bypass the mux, which would redirect keys such as "a//b" and "..".
func isCall(r *http.Request) bool {
	if !strings.HasPrefix(r.URL.Path, callMount) {
		return false
	}
	p := parseCallPath(r)
	return p.hasMethod && (p.hasKey || p.method != specName)
}

// needToCall is the right that a call requires: write for a command, else read.
func (a *api) needToCall(r *http.Request) auth.Need {
	service := parseCallPath(r).service
	if a.callsCommand(r) {
		return auth.Service(auth.Write, service)
	}
	return auth.Service(auth.Read, service)
}

func (a *api) callsCommand(r *http.Request) bool {
	p := parseCallPath(r)
	m, err := a.method(r, &p)
	return err == nil && m.Kind == kindCommand
}

// method finds the method that r calls.
func (a *api) method(r *http.Request, p *callPath) (*MethodView, error) {
	s, err := a.describe(p.service)
	if err != nil {
		return nil, err
	}
	var m *MethodView
	switch post := r.Method == http.MethodPost; {
	case post && p.hasKey:
		m = s.Find(p.method, kindCommand, kindQuery)
	case post:
		m = s.Find(p.method, "coverage", "aggregate")
	case isRead(r) && p.hasKey:
		m = s.Find(p.method, kindQuery)
	}
	if m != nil && !m.Internal {
		return m, nil
	}
	return nil, whyNoCall(r, p, s)
}

// whyNoCall explains why r reaches no method of s.
func whyNoCall(r *http.Request, p *callPath, s *ServiceAPI) error {
	m := s.Find(p.method)
	if m == nil {
		return s.NoMethod(p.method)
	}
	what, path := "the "+m.Kind+" "+m.Name, callMount+s.Name+"/"+m.Name
	if m.Kind == "coverage" {
		what = "the coverage query " + m.Name
	}
	allow := "POST"
	switch {
	case m.Internal:
		return &problem.Refusal{Code: problem.InternalMethod, Detail: what + " is internal: only messages, timers and tasks may call it"}
	case m.Keyed() && !p.hasKey:
		return wire.Errorf(wire.BadRequest, "%s needs a key: call %s/KEY", what, path)
	case !m.Keyed() && p.hasKey:
		return wire.Errorf(wire.BadRequest, "%s takes no key: call %s", what, path)
	case p.hasKey && s.Find(p.method, kindQuery) != nil:
		allow = "GET, HEAD, POST"
	}
	return &problem.Refusal{Code: problem.MethodNotAllowed, Allow: allow, Detail: fmt.Sprintf("%s cannot be called by %.20s, only by %s", what, r.Method, allow)}
}

// serveCall runs a method of a service.
func (a *api) serveCall(w http.ResponseWriter, r *http.Request) {
	c, timeout, err := a.readCall(w, r)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	if wantsEvents(r) {
		a.serveFollow(w, r, c)
		return
	}
	ctx := r.Context()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	reply, err := a.callWithinShare(ctx, c)
	writeReply(w, r, reply, err)
}

// callWithinShare runs c when few enough other calls of its end user run, if it has one.
func (a *api) callWithinShare(ctx context.Context, c *MethodCall) ([]byte, error) {
	leave, err := httpguard.VisitOf(ctx).TakePlace(ctx, callMount, callsOfUser)
	if err != nil {
		return nil, err
	}
	defer leave()
	return a.Gateway.Call(ctx, c)
}

func (a *api) readCall(w http.ResponseWriter, r *http.Request) (c *MethodCall, timeout time.Duration, err error) {
	p := parseCallPath(r)
	c = &MethodCall{Service: p.service, Key: p.key}
	query, err := takePaging(c, r.URL.RawQuery)
	if err != nil {
		return nil, 0, err
	}
	if query != "" && a.door != nil {
		query = a.withoutCredentials(r, &p, query)
	}
	if query != "" {
		if c.Args, timeout, err = request.CallParams(query); err != nil {
			return nil, 0, err
		}
	}
	if c.Method, err = a.method(r, &p); err != nil {
		return nil, 0, err
	}
	if keys := r.Header["Idempotency-Key"]; len(keys) > 0 && c.Method.Kind == kindCommand {
		c.Once = strings.Trim(keys[0], `"`)
		if c.Once == "" || len(keys) > 1 {
			return nil, 0, wire.Errorf(wire.BadRequest, "Idempotency-Key is empty or given twice: send one value, such as a UUID")
		}
	}
	body, err := readArgs(w, r)
	switch {
	case len(body) == 0:
	case len(c.Args) > 0:
		return nil, 0, wire.Errorf(wire.BadRequest, "there are arguments both in ?args= and in the body: send one of them")
	default:
		c.Args = body
	}
	return c, timeout, err
}

// readArgs reads the body of a call.
func readArgs(w http.ResponseWriter, r *http.Request) (b []byte, err error) {
	switch n := r.ContentLength; {
	case n == 0:
		return nil, nil
	case n > 0 && n <= 4<<10: // more must arrive before it gets memory
		b = make([]byte, n, n+1)
		_, err = io.ReadFull(r.Body, b)
		if err == nil && r.ProtoMajor == 1 {
			// The connection is reused only after io.EOF, which a middleware's copy of the body reports in a read of its own.
			_, _ = r.Body.Read(b[n : n+1])
		}
	default:
		b, err = io.ReadAll(http.MaxBytesReader(w, r.Body, request.MaxArgs))
	}
	if err == nil {
		setReadDeadline(w, time.Time{}) // the deadline applies only to reading the body
		return b, nil
	}
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	if _, refused := errors.AsType[*wire.Error](err); refused || tooLarge {
		return nil, err
	}
	return nil, wire.Errorf(wire.BadRequest, "read the body: %v", err)
}

// writeReply answers with JSON that is encoded already, or with err.
func writeReply(w http.ResponseWriter, r *http.Request, reply []byte, err error) {
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	h := w.Header()
	h["Content-Type"] = []string{"application/json"}
	h["Cache-Control"] = []string{"no-store"}
	if _, err := w.Write(reply); err == nil { // else the client has gone
		_, _ = w.Write([]byte{'\n'})
	}
}
