package resp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
	"github.com/ringcore/ringcore/vnodes/kv/internal/script"
)

// Config is kv.RESPConfig.
type Config struct {
	Version string
	Info    func() []InfoField
	Logger  *slog.Logger
	Clients int
	Budget  *memory.Budget
	Auth    *auth.Guard
	Off     fastpath.Off
	Now     func() time.Time

	StallTimeout time.Duration // for a stalled client; a write gets at least half of it; writeTimeout if 0
}

// Store is what the server needs besides a caller.Caller. A listing that would be incomplete fails.
type Store interface {
	Replace(ctx context.Context, bucket string, key, value []byte, expires time.Time) error
	Keys(ctx context.Context, bucket string, emit func(key []byte) error) error
	Scan(ctx context.Context, bucket string, cursor uint64, count int) (keys [][]byte, next uint64, err error)
	RandomCursor() uint64
	Clear(ctx context.Context, bucket string) error
	Sizes(ctx context.Context) (map[string]Size, error)
	Watch(ctx context.Context, bucket string) (*feed.Watcher, error)
}

// Size counts the keys of a bucket, and those of them that expire.
type Size struct{ Keys, Expiring int64 }

// InfoField is a line of INFO.
type InfoField struct{ Name, Value string }

// Limits of a server.
const (
	MaxInFlight  = 1024 // keys asked for at once, for all clients together
	writeTimeout = 30 * time.Second
	StopTimeout  = 5 * time.Second       // for commands under way when the server stops
	acceptPause  = 50 * time.Millisecond // after an error that may pass, such as no file descriptors
)

// server speaks Redis' protocol on one listener.
type server struct {
	kv       *caller.Caller
	store    Store
	cfg      Config
	commands map[string]*command
	scripts  script.Cache
	feeds    feeds
	census   census
	started  time.Time
	ctx      context.Context // of commands: done when the server has stopped, or does not wait any more
	stopping chan struct{}   // closed when connections are to end

	limiter  *socket.Limiter // of clients
	refusals *socket.Limiter // see turnAway

	nextID   atomic.Int64
	served   atomic.Int64 // commands
	accepted atomic.Int64

	slots chan struct{} // holds an element for each key that is asked for

	mu    sync.Mutex // held only to add or remove a connection
	conns map[*conn]struct{}

	goroutines sync.WaitGroup // watch, and one for each connection and feed
}

// Serve is kv.ServeRESP.
func Serve(ctx context.Context, ln net.Listener, kv *caller.Caller, store Store, cfg Config) error {
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	cfg.StallTimeout = cmp.Or(cfg.StallTimeout, writeTimeout)
	if cfg.Clients == 0 {
		cfg.Clients = socket.ProcessLimits().RESP
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	running, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	s := &server{
		kv: kv, store: store, cfg: cfg, commands: commandTable(), started: cfg.Now(), ctx: running, stopping: make(chan struct{}),
		slots: make(chan struct{}, MaxInFlight), conns: map[*conn]struct{}{},
		limiter: socket.NewLimiter(cfg.Clients), refusals: socket.NewLimiter(maxRefusals),
	}
	s.goroutines.Go(s.watch)
	defer context.AfterFunc(ctx, func() { socket.Wake(ln) })()
	err := s.accept(ctx, ln)
	for nc := range socket.Last(ln) {
		s.take(nc)
	}
	close(s.stopping) // after ln is closed, so that a disconnected client cannot reconnect here
	s.end(abort)
	return err
}

// end waits for all connections. Those that do not end by themselves are closed.
func (s *server) end(abort context.CancelFunc) {
	s.eachConn(func(c *conn) { _ = c.nc.SetReadDeadline(time.Now()) }) // wakes its reader
	late := time.AfterFunc(StopTimeout, func() {
		abort()
		s.eachConn(func(c *conn) { socket.Abort(c.nc) })
	})
	defer late.Stop()
	s.goroutines.Wait()
}

// accept takes connections until ctx ends or the listener fails.
func (s *server) accept(ctx context.Context, ln net.Listener) error {
	for {
		nc, err := ln.Accept()
		switch {
		case err == nil:
			s.take(nc)
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept a RESP connection: %w", err)
		default:
			s.cfg.Logger.Warn("resp connection not accepted", "err", err)
			select {
			case <-time.After(acceptPause):
			case <-ctx.Done():
			}
		}
	}
}

// stops reports whether connections are to end.
func (s *server) stops() bool {
	select {
	case <-s.stopping:
		return true
	default:
		return false
	}
}

// take serves nc on a goroutine of its own, or turns it away.
func (s *server) take(nc net.Conn) {
	slot := s.limiter.Admit(socket.UnusedGrace, func() { socket.Abort(nc) })
	if slot == nil || !slot.Begin() {
		s.turnAway(nc)
		return
	}
	last := &stoppingConn{Conn: socket.Direct(nc), srv: s}
	c := newConn(s, last)
	last.of = c
	c.slot = slot
	s.mu.Lock()
	s.conns[c] = struct{}{}
	s.mu.Unlock()
	s.accepted.Add(1)
	s.goroutines.Go(func() {
		if err := c.serve(); err != nil {
			s.cfg.Logger.Debug("resp connection ended", "peer", nc.RemoteAddr(), "err", err)
		}
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
	})
}

// enter waits for one slot, and takes up to n while a quarter stays free. The reserve serves
// single-key commands when many pipelines wait for a slow partition. It returns the number
// taken, or 0 if the server has stopped and the commands must fail.
func (s *server) enter(n int) (slots int) {
	select {
	case s.slots <- struct{}{}:
	case <-s.ctx.Done():
		return 0
	}
	return 1 + s.takeSpare(n-1)
}

// takeSpare takes up to n slots outside the reserve, without waiting.
func (s *server) takeSpare(n int) (slots int) {
	for ; slots < n && len(s.slots) < MaxInFlight*3/4; slots++ {
		select {
		case s.slots <- struct{}{}:
		default:
			return slots
		}
	}
	return slots
}

// leave gives slots back.
func (s *server) leave(slots int) {
	for range slots {
		<-s.slots
	}
}

// eachConn calls do, which must not block, for every connection.
func (s *server) eachConn(do func(*conn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		do(c)
	}
}

// clients is the number of open connections.
func (s *server) clients() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// How long a connection of a server that stops waits for its client.
const (
	LastCall = 100 * time.Millisecond // for a request that is on its way
	lastRest = time.Second            // for the rest of a request, and in all for a client that never stops asking
	LastMore = time.Millisecond       // for a further request after the last reply
)

// stoppingConn closes gracefully when its server stops: between two commands, with the FIN sent
// together with the last reply. A client that checks the connection before reuse, as pools do,
// thus loses no request. An idle connection is closed after a short wait.
type stoppingConn struct {
	net.Conn
	srv   *server
	of    *conn
	since time.Time // when it noticed that the server stops; zero before
	held  bool      // a reply is corked, to leave with the FIN
}

// NetConn returns the connection that s wraps.
func (s *stoppingConn) NetConn() net.Conn { return s.Conn }

// stops reports whether the server has begun to stop.
func (s *stoppingConn) stops() bool {
	if s.since.IsZero() && s.srv.stops() {
		s.since = time.Now()
	}
	return !s.since.IsZero()
}

// between reports whether no command is partly read and no transaction is open.
func (s *stoppingConn) between() bool { return !s.of.begun && s.of.tx == nil }

// Write corks replies while the server stops, so that they leave with the FIN.
func (s *stoppingConn) Write(b []byte) (int, error) {
	if c, ok := s.Conn.(socket.HalfCloser); ok && s.stops() && s.held != s.between() {
		s.held = !s.held
		c.Hold(s.held)
	}
	return s.Conn.Write(b)
}

// Read is called when all commands that have come whole are answered.
func (s *stoppingConn) Read(b []byte) (int, error) {
	var until time.Time
	for {
		if s.stops() {
			if until.IsZero() {
				until = time.Now().Add(s.readTimeout())
			}
			if err := s.SetReadDeadline(until); err != nil {
				return 0, err
			}
		}
		n, err := s.Conn.Read(b)
		switch {
		case n > 0, !errors.Is(err, os.ErrDeadlineExceeded):
			return n, err
		case !s.stops(): // see feeds.wake
			return 0, cmp.Or(s.SetReadDeadline(time.Time{}), errWoken)
		case until.IsZero(), time.Now().Before(until): // the server has woken it
			continue
		}
		if c, ok := s.Conn.(socket.HalfCloser); ok {
			_ = c.CloseWrite() // Close follows
		}
		return 0, io.EOF
	}
}

// readTimeout is how long the client may take to send something.
func (s *stoppingConn) readTimeout() time.Duration {
	switch {
	case time.Since(s.since) > lastRest:
		return 0
	case !s.between():
		return lastRest
	case s.held:
		return LastMore
	}
	return LastCall
}
