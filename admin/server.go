package admin

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/socket"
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
	s := &Server{conns: newConns(ln, socket.ProcessLimits().HTTP, accepting.Done(), closing.Done()), stop: stop, closing: cancel, done: make(chan struct{}), log: log}
	s.http = &http.Server{
		Handler:           s.conns.limitKeepAlive(s.conns.limitRequests(h)),
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    request.MaxLine + request.MaxFields,
		BaseContext:       func(net.Listener) context.Context { return base },
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	trackDispatch(s.http)
	asked := s.http.ConnState
	s.http.ConnState = func(c net.Conn, state http.ConnState) {
		asked(c, state)
		s.conns.trackState(c, state)
	}
	go s.accept(accepting)
	return s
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
		s.conns.drain(ctx)
		if s.err = s.http.Shutdown(ctx); errors.Is(s.err, context.DeadlineExceeded) {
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
