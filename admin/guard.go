package admin

import (
	"cmp"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin/console"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Limits of a request.
const (
	bodyDeadline = time.Minute // for the whole body, which holds a part of the budget while it arrives

	// callCopies is how many copies of a call's arguments a node holds. They are charged as the body arrives: bodies
	// that had filled the budget would leave none of the calls room to go on.
	callCopies = 3
)

// guard wraps mux. It records metrics, checks access, rejects cross-origin writes and oversized
// bodies, sets the body deadline, and answers unknown paths and methods with problem documents.
// It must run in a httpguard.Port, which closes a connection whose body is left unread.
func (a *api) guard(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		began := time.Now()
		rec := newRecorder(w, r, a.Budget)
		refusals := a.Budget.Refusals()
		w.Header().Set("X-Content-Type-Options", "nosniff")
		handler, pattern := a.find(mux, r)
		err := a.admit(r, pattern)
		if err == nil {
			handler, err = a.authorize(rec, r, pattern, handler)
		}
		defer rec.visit.End()
		if r.Body != http.NoBody {
			httpguard.ChargesBody(r)
			setReadDeadline(w, began.Add(bodyDeadline))
			r = httpguard.Decompressed(w, r)
			own := newBody(rec.budget, r)
			defer own.release()
			if pattern == callMount && !wantsEvents(r) {
				own.weight = callCopies
			}
			if err == nil && pattern != "" {
				err = own.admit(r.ContentLength)
			}
			r = r.WithContext(r.Context()) // copy r: http.Server relies on the original Body
			r.Body = own
		}
		if pattern == kvMount || pattern == callMount {
			rec.fetched = memory.NewAccount(rec.budget)
			defer rec.fetched.Release()
			r = r.WithContext(memory.WithAccount(r.Context(), rec.fetched))
		}
		if a.Tracer != nil {
			traced, end := a.trace(r, pattern)
			r = traced
			defer func() { end(rec.status) }()
		}
		if err != nil {
			problem.Write(rec, r, err)
		} else {
			handler.ServeHTTP(rec, r)
		}
		if rec.status == http.StatusServiceUnavailable && a.Budget.Refusals() != refusals {
			a.limits.Reached(httpguard.Memory, "peer", r.RemoteAddr)
		}
		a.metrics.count(cmp.Or(pattern, "none"), rec.status, time.Since(began))
	})
}

// find returns the handler for r and the matching pattern, which is empty if no route matches.
func (a *api) find(mux *http.ServeMux, r *http.Request) (http.Handler, string) {
	if a.kv != nil && strings.HasPrefix(r.URL.Path, kvMount) { // bypass the mux, which would redirect the key "." to its bucket
		return a.kv, kvMount
	}
	if isCall(r) {
		return http.HandlerFunc(a.serveCall), callMount
	}
	h, pattern := mux.Handler(r)
	if pattern != "" {
		return mux, pattern
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { a.refuse(w, r, h) }), ""
}

// admit applies the checks common to all routes: host, origin, header size and body size.
func (a *api) admit(r *http.Request, pattern string) error {
	if err := a.checkHost(r); err != nil {
		return err
	}
	switch {
	case a.origins.Check(r) != nil && !ownPageBehindProxy(r):
		return &problem.Refusal{Code: problem.CrossOrigin, Detail: "the request comes from a page of another site, or a proxy has changed its Host header"}
	case request.FieldsTooLong(r):
		return errFields()
	case pattern == "":
		return nil
	case pattern == kvMount:
		return request.CheckBody(r, codec.MaxValue)
	case pattern == callMount:
		return request.CheckBody(r, request.MaxArgs)
	}
	return request.CheckBody(r, request.MaxBody(pattern))
}

// checked validates a request against its route before calling next. The console page accepts any
// parameters, since links to it may add their own.
func checked(route string, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := request.Check(r, strings.TrimSuffix(route, "{$}")); err != nil && !(r.URL.Path == "/" && console.WantsPage(r)) {
			problem.Write(w, r, err)
			return
		}
		next(w, r)
	}
}

// refuse answers a request that no route matches. h is the mux's own answer: it
// knows whether the path exists under another method.
func (a *api) refuse(w http.ResponseWriter, r *http.Request, h http.Handler) {
	probe := &probe{header: http.Header{}}
	h.ServeHTTP(probe, r)
	if probe.status == http.StatusMethodNotAllowed {
		problem.Write(w, r, problem.NotAllowed(r, probe.header.Get("Allow")))
		return
	}
	a.missing(w, r)
}

// probe is a ResponseWriter that captures the status and header, and sends nothing.
type probe struct {
	header http.Header
	status int
}

func (p *probe) Header() http.Header         { return p.header }
func (p *probe) Write(b []byte) (int, error) { return len(b), nil }
func (p *probe) WriteHeader(status int)      { p.status = status }

// recorder records a response's status, and charges long responses to the memory budget.
type recorder struct {
	http.ResponseWriter
	request *http.Request
	status  int
	begun   bool             // the header is out
	visit   *httpguard.Visit // nil unless an end user was admitted
	budget  *memory.Budget   // the node's, or that user's part of it
	fetched *memory.Account  // holds the value or the reply that a request has read; else nil
}

func newRecorder(w http.ResponseWriter, r *http.Request, b *memory.Budget) *recorder {
	return &recorder{ResponseWriter: w, request: r, status: http.StatusOK, budget: b}
}

func (r *recorder) WriteHeader(status int) {
	r.status = status
	r.begun = true
	if status/100 == 3 {
		prefixLocation(r.Header(), r.request)
	}
	r.ResponseWriter.WriteHeader(status)
}

// Write sends b in chunks. A large b is charged to the memory budget until it is sent. If the
// budget is exhausted, the response becomes an error, or is aborted if it has begun.
func (r *recorder) Write(b []byte) (n int, err error) {
	if len(b) > wire.LongBody && !r.fetched.Charged() {
		if !r.budget.Take(len(b)) {
			return 0, r.refuse(len(b))
		}
		defer r.budget.Give(len(b))
	}
	r.begun = true
	var watch *stallWatch
	if len(b) > wire.LongBody && r.fetched != nil {
		watch = r.watchReply()
		defer watch.stop()
	}
	for {
		piece := b[n:min(len(b), n+httpguard.WritePiece)]
		m, err := r.ResponseWriter.Write(piece)
		watch.progress()
		n += m
		if err != nil || n == len(b) {
			return n, err
		}
	}
}

func (r *recorder) refuse(size int) error {
	if r.begun {
		panic(http.ErrAbortHandler)
	}
	maps.DeleteFunc(r.Header(), func(name string, _ []string) bool { return !strings.HasPrefix(name, "Access-Control-") })
	err := memory.NewAccount(r.budget).Refuse(size)
	if r.request.Method != http.MethodGet && r.request.Method != http.MethodHead {
		err = &wire.Error{Code: wire.Maybe, Message: memory.Refusal().Message} // the others would promise that nothing has changed
	}
	problem.Write(r, r.request, err)
	return err
}

// Unwrap lets http.ResponseController reach the connection.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// flushIfAble shows a download's reader that it goes on. A middleware's writer may be unable to, which must not end the download.
func flushIfAble(w http.ResponseWriter) error {
	if !httpguard.CanFlush(w) {
		return nil
	}
	return http.NewResponseController(w).Flush()
}

// setReadDeadline sets the connection's read deadline; the zero time clears it. It does nothing for
// writers without a connection.
func setReadDeadline(w http.ResponseWriter, t time.Time) {
	_ = http.NewResponseController(w).SetReadDeadline(t)
}
