package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/enduser"
)

// An end user's stream ends after a random time between these, and the reader connects again. Asking about the old request
// once more would miss the program's middleware, and credentials that were renewed meanwhile.
const (
	shortestStream = 10 * time.Minute
	longestStream  = 15 * time.Minute
)

// Refusals of end users. They are declared errors, because those of Ringcore come with advice for the cluster's own users.
var (
	errNobody    = &wire.DeclaredError{Code: wire.Unauthenticated.String(), Status: http.StatusUnauthorized}
	errForbidden = &wire.DeclaredError{Code: wire.Forbidden.String(), Status: http.StatusForbidden}
)

// nodeHandler is what Handler returns.
type nodeHandler struct {
	http.Handler
	api *api
}

// Guard returns the limits that all HTTP handlers of the node share.
func (h nodeHandler) Guard() *httpguard.Guard { return h.api.limits }

// ForEndUsers returns a handler that serves the methods of g, and nothing else, to those whom authenticate knows. It shares
// the memory, the limit of streams and the metrics of h. Pages of the given origins may call it.
func (h nodeHandler) ForEndUsers(g Gateway, authenticate func(*http.Request) (string, error), origins []string) http.Handler {
	door := &publicDoor{authenticate: authenticate, limits: h.api.limits}
	a := &api{
		Options: Options{Gateway: g, Tracer: h.api.Tracer, Budget: h.api.Budget},
		log:     h.api.log,
		metrics: h.api.metrics.withPrefix("public "),
		limits:  h.api.limits,
		streams: h.api.streams,
		origins: h.api.origins,
		door:    door,
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/services/{service}", answer(func(r *http.Request) (any, error) { return a.describe(r.PathValue("service")) }))
	mux.HandleFunc("GET /v1/services/{service}/"+specName, a.getServiceSpec)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		problem.Write(w, r, wire.Errorf(wire.NotFound, "there is nothing at %.200s: methods are at %sSERVICE/METHOD/KEY", r.URL.EscapedPath(), callMount))
	})
	door.next = &crossOrigin{next: a.guard(mux), origins: origins, keepCookies: true}
	return a.limits.Public.Handler(rooted(door))
}

// publicDoor admits end users. It runs in a server of the program, not in a Server.
type publicDoor struct {
	authenticate func(*http.Request) (string, error)
	limits       *httpguard.Guard
	next         http.Handler
}

func (d *publicDoor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	d.next.ServeHTTP(w, withKnownBody(r))
}

// withKnownBody restores http.NoBody, which a middleware may have wrapped.
func withKnownBody(r *http.Request) *http.Request {
	if r.Body == nil || r.ContentLength == 0 {
		return withoutBody(r)
	}
	return r
}

// limitStreams returns a context for r under which an event stream ends after longestStream at most.
func limitStreams(ctx context.Context, r *http.Request) (context.Context, context.CancelFunc) {
	end, stop := context.WithTimeout(closing(r), shortestStream+system.Below(longestStream-shortestStream))
	return context.WithValue(ctx, closingKey{}, end), stop
}

func withoutBody(r *http.Request) *http.Request {
	r = r.WithContext(r.Context())
	r.Body = http.NoBody
	return r
}

// admit refuses r, before its body is read, or returns the handler that runs next in the name of its user. It gives
// rec the user's visit and budget.
func (d *publicDoor) admit(rec *recorder, r *http.Request, next http.Handler) (http.Handler, error) {
	name, err := d.authenticate(withoutBody(r)) // FormValue would use up the arguments
	if err != nil {
		return nil, loginRefusal(err, d.limits)
	}
	if name == "" {
		return nil, fmt.Errorf("%w: log in first", errNobody)
	}
	rec.visit, err = d.limits.Admit(r, name)
	if err != nil {
		return nil, err
	}
	rec.budget = rec.visit.Budget()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := enduser.Vouch(rec.visit.Context(r.Context()), name)
		if wantsEvents(r) {
			limited, stop := limitStreams(ctx, r)
			defer stop()
			ctx = limited
		}
		next.ServeHTTP(w, r.WithContext(ctx))
	}), nil
}

// loginRefusal is the answer to a request for which authenticate has returned err.
func loginRefusal(err error, limits *httpguard.Guard) error {
	if wire.EncodeDeclared(err) != nil {
		return err
	}
	e, ok := errors.AsType[*wire.Error](err)
	if !ok {
		return fmt.Errorf("%w: %s", errNobody, err.Error())
	}
	_, _, declared := e.Declared()
	switch {
	case declared, e.Code.Transient() && e.Message == "": // an outage must not log users out
		return err
	case e.Code.Transient(): // the text is that of a failed call
		return limits.Conceal(err, "method", "Authenticate")
	case e.Code == wire.Forbidden:
		return errForbidden
	}
	return errNobody
}

// withoutCredentials removes the parameters from a call's query that may be meant for authenticate: token and access_token,
// and any others of a GET, since an EventSource can send no header. One that may be a misplaced argument stays and is
// refused, so that the method does not silently run without it.
func (a *api) withoutCredentials(r *http.Request, p *callPath, query string) string {
	params, malformed := url.ParseQuery(query)
	m, missing := a.method(r, p)
	if malformed != nil || missing != nil {
		return query // the call is refused
	}
	var arguments map[string]json.RawMessage
	_ = json.Unmarshal(bytes.ToLower(m.Args), &arguments) // those that are no object have no names
	given := params.Has("args") || r.ContentLength != 0
	lacksArguments := !given && !m.Stream && string(m.Args) != "{}"
	maps.DeleteFunc(params, func(name string, _ []string) bool {
		isArgument := arguments[strings.ToLower(name)] != nil
		switch name {
		case "args", "timeout":
			return false
		case "token", "access_token":
			return given || !isArgument
		}
		return isRead(r) && !isArgument && !lacksArguments
	})
	return params.Encode()
}
