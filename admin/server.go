package admin

import (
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
	lastCall          = 100 * time.Millisecond // how long a connection must have been idle to be closed then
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

// closingKey is the key under which a request's context carries the channel that
// is closed when its server begins to close.
type closingKey struct{}

// Serve answers requests on ln until Close, which closes ln too. log may be nil.
func Serve(ln net.Listener, h http.Handler, log *slog.Logger) *Server {
	if log == nil {
		log = slog.Default()
	}
	closing, cancel := context.WithCancel(context.Background())
	base := context.WithValue(context.Background(), closingKey{}, closing.Done())
	accepting, stop := context.WithCancel(context.Background())
	s := &Server{conns: newConns(ln, socket.ProcessLimits().HTTP, accepting.Done(), closing.Done()), stop: stop, closing: cancel, done: make(chan struct{}), log: log}
	s.http = &http.Server{
		Handler:           s.conns.lastAnswers(s.conns.limitRequests(h)),
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    request.MaxLine + request.MaxFields,
		BaseContext:       func(net.Listener) context.Context { return base },
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	watchAsked(s.http)
	asked := s.http.ConnState
	s.http.ConnState = func(c net.Conn, state http.ConnState) {
		asked(c, state)
		s.conns.note(c, state)
	}
	go s.accept(accepting)
	return s
}

// accept runs the HTTP server; Close waits for it.
func (s *Server) accept(accepting context.Context) {
	defer close(s.done)
	defer s.conns.noMore()
	if err := s.http.Serve(s.conns); accepting.Err() == nil {
		s.log.Error("http server stopped", "err", err)
	}
}

// Close stops accepting, ends event streams, gives requests under way, and those that are on
// their way, a few seconds and cuts those that are still there.
func (s *Server) Close() error {
	s.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		s.stop()
		socket.Wake(s.conns.Listener)
		<-s.done
		s.closing() // not before: whose connection ends must not find this server once more
		s.conns.end(ctx)
		if s.err = s.http.Shutdown(ctx); errors.Is(s.err, context.DeadlineExceeded) {
			s.err = s.http.Close()
		}
	})
	return s.err
}

// closing is closed when the server that r came through begins to close; nil,
// which is never ready, without one.
func closing(r *http.Request) <-chan struct{} {
	ch, _ := r.Context().Value(closingKey{}).(<-chan struct{})
	return ch
}
