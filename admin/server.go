package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/internal/memory"
)

// Limits of the server.
const (
	readHeaderTimeout = 5 * time.Second
	idleTimeout       = 2 * time.Minute
	closeTimeout      = 5 * time.Second        // for requests under way when the server closes
	idleGrace         = 100 * time.Millisecond // idle time after which shutdown closes a connection
)

// Server serves a handler on one listener.
type Server struct {
	http    *http.Server
	conns   *conns
	stop    context.CancelFunc // ends accepting
	closing context.CancelFunc // ends event streams, which otherwise never end, and connections
	done    chan struct{}      // closed by the accepting goroutine when it returns
	log     *slog.Logger
	once    sync.Once
	err     error // of Close; written inside once
}

// closingKey is the key under which a request's context carries the context that
// ends when its server begins to close.
type closingKey struct{}

// Serve answers requests on ln until Close, which closes ln too. log may be nil.
func Serve(ln net.Listener, h http.Handler, log *slog.Logger) *Server {
	log = cmp.Or(log, slog.Default())
	closing, cancel := context.WithCancel(context.Background())
	base := context.WithValue(context.Background(), closingKey{}, closing)
	accepting, stop := context.WithCancel(context.Background())
	s := &Server{stop: stop, closing: cancel, done: make(chan struct{}), log: log}
	s.conns = newConns(accepting, ln, limitsOf(h, log), socket.ProcessLimits().HTTP, closing.Done())
	s.http = &http.Server{
		Handler:           s.conns.limits.Node.Handler(s.conns.limitKeepAlive(s.conns.limitRequests(h))),
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    request.MaxLine + request.MaxFields,
		BaseContext:       func(net.Listener) context.Context { return base },
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	trackDispatch(s.http)
	allowHTTP2(s.http, ln)
	s.http.ConnState = func(c net.Conn, state http.ConnState) {
		if state == http.StateIdle { // the answer is out; see trackDispatch
			c.(*limitedConn).dispatched.Store(false)
			c.(*limitedConn).head.next()
			s.conns.countAgain(c.(*limitedConn))
		}
		s.conns.trackState(c, state)
	}
	go s.accept(accepting)
	return s
}

// limitsOf returns the guard of the node that h serves, or a new one for any other handler.
func limitsOf(h http.Handler, log *slog.Logger) *httpguard.Guard {
	switch h := h.(type) {
	case nodeHandler:
		return h.Guard()
	case *crossOrigin:
		return limitsOf(h.next, log)
	}
	return httpguard.New(httpguard.ProcessSizes(), nil, log)
}

// accept runs the HTTP server; Close waits for it.
func (s *Server) accept(accepting context.Context) {
	defer close(s.done)
	defer s.conns.stopBacklog()
	if err := s.http.Serve(s.conns); accepting.Err() == nil {
		s.log.Error("http server stopped", "err", err)
	}
}

// Close stops accepting and ends event streams. Requests in progress or in transit get a few
// seconds to finish; then their connections are closed.
func (s *Server) Close() error {
	s.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		s.stop()
		socket.Wake(s.conns.Listener)
		<-s.done
		s.closing() // after accepting has stopped, so that clients cannot reconnect
		s.conns.awaitClosed(ctx)
		s.err = s.http.Shutdown(ctx)
		if errors.Is(s.err, context.DeadlineExceeded) {
			s.err = s.http.Close()
		}
	})
	return s.err
}

// closing returns a context that ends when r's Server starts to shut down; never if r did not come
// through a Server.
func closing(r *http.Request) context.Context {
	if ctx, ok := r.Context().Value(closingKey{}).(context.Context); ok {
		return ctx
	}
	return context.Background()
}

// connKey is the context key of a request's *limitedConn.

type connKey struct{}

// trackDispatch makes srv, whose connections must be limitedConns, record when a request reaches a
// handler. Anything written earlier is http.Server's own plain-text rejection of a malformed
// request, which limitedConn.Write turns into a problem document.
func trackDispatch(srv *http.Server) {
	next := srv.Handler
	srv.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(*limitedConn)
		c.dispatched.Store(true)
		r.TLS = socket.TLSState(c) // http.Server knows only a bare *tls.Conn
		if r.ProtoMajor == 2 {
			r = r.WithContext(context.WithValue(r.Context(), connKey{}, c.forRequest()))
		}
		next.ServeHTTP(w, r)
	})
	srv.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, c)
	}
}

func (c *limitedConn) Write(b []byte) (int, error) {
	if !c.dispatched.Load() {
		if refusal := refusalOf(b); refusal != nil {
			if c.head.waited.Load() {
				refusal = rawProblem(memory.Refusal())
			}
			_, err := c.Conn.Write(refusal)
			return len(b), err
		}
	}
	return c.Conn.Write(b)
}

// CloseWrite lets http.Server half-close the connection, so that the client can read a rejection
// before the full close.
func (c *limitedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

func errFields() error {
	return &problem.Refusal{Code: problem.HeaderTooLarge, Detail: fmt.Sprintf("the request line has more than %d bytes, or the header more than %d", request.MaxLine, request.MaxFields)}
}

// refusalOf converts http.Server's error response b to a problem document; nil if b is not an
// error.
func refusalOf(b []byte) []byte {
	head, text, _ := bytes.Cut(b, []byte("\r\n\r\n"))
	if len(head) < len("HTTP/1.1 400") || !bytes.HasPrefix(head, []byte("HTTP/1.")) {
		return nil
	}
	status, err := strconv.Atoi(string(head[9:12]))
	if err != nil || status < http.StatusBadRequest {
		return nil
	}
	var refused error
	switch status {
	case http.StatusRequestHeaderFieldsTooLarge:
		refused = errFields()
	case http.StatusExpectationFailed:
		refused = &problem.Refusal{Code: problem.ExpectationFailed, Detail: "of what the header Expect can ask, only 100-continue is known"}
	case http.StatusHTTPVersionNotSupported:
		refused = &problem.Refusal{Code: problem.HTTPVersion, Detail: "this is a server of HTTP/1.1, and with TLS also of HTTP/2"}
	case http.StatusNotImplemented:
		refused = wire.Errorf(wire.NotSupported, "%s", text)
	default:
		_, why, found := strings.Cut(string(text), ": ")
		if !found {
			why = "its first line or its header cannot be read; a % in a path is written %25, and https needs a node with --certs-dir"
		}
		refused = wire.Errorf(wire.BadRequest, "this is no request of HTTP/1.1: %s", why)
	}
	return rawProblem(refused)
}

// PlainRefusal is the whole HTTP response to a request in plain text on a TLS port.
func PlainRefusal() []byte {
	return rawProblem(wire.Errorf(wire.BadRequest, "this port needs TLS: use https://, and pass --certs-dir to ringcore or --cacert ca.crt to curl"))
}

// rawProblem formats an error as a complete HTTP response.
func rawProblem(refused error) []byte {
	p := problem.From(refused)
	doc, err := json.Marshal(p)
	if err != nil {
		return nil
	}
	return fmt.Appendf(nil, "HTTP/1.1 %d %s\r\nContent-Type: %s\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s\n",
		p.Status, http.StatusText(p.Status), problem.ContentType, len(doc)+1, doc)
}

// checkHost defends plain HTTP against DNS rebinding: a site points its own name at a node, and
// its pages are then of the node's origin. Their requests carry that name. TLS needs no such
// check, because the node has no certificate for the name.
//
// Beyond loopback, programs reach a node under names that it cannot know. So there only
// browsers are checked, unless the operator has listed the names.
func (a *api) checkHost(r *http.Request) error {
	if r.TLS != nil || a.door != nil { // an end user needs credentials, which another site lacks
		return nil
	}
	if a.mount != nil && len(a.Hosts) == 0 { // so does an operator there, and the program's names are unknown
		return nil
	}
	name := hostName(r.Host)
	is := func(host string) bool { return hostName(host) == name }
	switch {
	case name == "", name == "localhost", strings.HasSuffix(name, ".localhost"), net.ParseIP(name) != nil:
		return nil
	case slices.ContainsFunc(a.Hosts, is):
		return nil
	case a.Loopback:
	case is(a.Advertised), len(a.Hosts) == 0 && (!fromBrowser(r) || privateName(name)):
		return nil
	}
	return &problem.Refusal{Code: problem.Host, Detail: fmt.Sprintf(
		"this node does not answer to the name %.255q: use its IP address or localhost, or start it with that name in --http-hosts", name)}
}

// hostName is host without a port, in canonical form.
func hostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}

// privateName reports whether nobody can register name in the public DNS.
func privateName(name string) bool {
	_, top, hasDot := strings.CutLast(name, ".")
	return !hasDot || top == "local" || top == "internal" || top == "svc"
}

// fromBrowser is certain for writes, whose Origin no page can suppress, and a guess for reads.
func fromBrowser(r *http.Request) bool {
	return r.Header.Get("Origin") != "" ||
		strings.HasPrefix(r.UserAgent(), "Mozilla/") && r.Header.Get("Accept-Language") != ""
}

// localOrUser guards the profiles, which show memory and take CPU time. Without credentials
// they are served only on loopback, and not through a proxy.
func (a *api) localOrUser(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		proxied := slices.ContainsFunc([]string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip"},
			func(header string) bool { return r.Header.Get(header) != "" })
		if callerOf(r).session.Anonymous() && (!a.Pprof || proxied) {
			problem.Write(w, r, wire.Errorf(wire.Forbidden, "profiles are served to administrators, and without credentials only to direct requests on loopback"))
			return
		}
		next(w, r)
	}
}
