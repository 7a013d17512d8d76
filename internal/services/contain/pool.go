package contain

import (
	"cmp"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// The limits that apply unless others are set.
const (
	DefaultHandlerLimit = 2 * time.Minute
	DefaultTaskLimit    = 30 * time.Minute
)

// Config says how a Pool runs. The zero value will do.
type Config struct {
	Logger *slog.Logger // slog.Default() if nil

	// How long a handler or a task may run before it is abandoned: the default if 0, for ever if negative.
	HandlerLimit, TaskLimit time.Duration

	Witness Witness // nil outside simulations
}

// Pool runs the handlers of one node.
type Pool struct {
	cfg          Config
	deaths       deaths
	stopping     atomic.Bool // see Hurry
	graceIsShort atomic.Bool
	hung         atomic.Pointer[map[uint64]*Failure] // calls to refuse, by identity; nil if there are none
	watchdog     system.Group
	closed       chan struct{} // tells the watchdog

	mu        sync.Mutex // held for a few instructions, and never to take a Runner's
	runners   map[*Runner]struct{}
	idle      []*Runner // the last one has run last
	watched   bool      // the watchdog runs
	notes     *notes    // nil unless Remember was called
	troubles  []Trouble // as of the watchdog's last tick
	shares    []Share   // likewise
	abandoned map[string]int64
}

// New returns a pool.
func New(cfg Config) *Pool {
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	cfg.HandlerLimit = cmp.Or(cfg.HandlerLimit, DefaultHandlerLimit)
	return &Pool{cfg: cfg, closed: make(chan struct{}, 1), runners: make(map[*Runner]struct{}), abandoned: make(map[string]int64)}
}

// HandlerLimit returns the Config's HandlerLimit, or its default.
func (p *Pool) HandlerLimit() time.Duration { return p.cfg.HandlerLimit }

// TaskLimit returns when a try with that timeout and heartbeat is abandoned; negative for never. A limit that the
// operator has set holds for all. The default only exists to end tries that hang, so it yields to a heartbeat and to a
// longer timeout, and leaves the try time to return after that.
func (p *Pool) TaskLimit(timeout, heartbeat time.Duration) time.Duration {
	switch {
	case p.cfg.TaskLimit != 0:
		return p.cfg.TaskLimit
	case heartbeat > 0 && timeout == 0:
		return -1
	}
	return max(DefaultTaskLimit, timeout, timeout+2*graceTime) // the sum may overflow
}

// Handler is what a Pool runs. It recovers from its own panics.
type Handler interface {
	// Handle runs on r, which may be nil. If the call is abandoned, it must share nothing with its caller except
	// between r.Enter and r.Leave.
	Handle(r *Runner) ([]byte, error)
}

// HandlerFunc is a function as a Handler.
type HandlerFunc func(*Runner) ([]byte, error)

// Handle implements Handler.
func (f HandlerFunc) Handle(r *Runner) ([]byte, error) { return f(r) }

// Result is what a handler has returned, or why it has not.
type Result struct {
	Reply   []byte
	Err     error    // the handler's own, or the Failure
	Failure *Failure // nil if the handler has returned
}

func failed(f *Failure) Result { return Result{Err: f, Failure: f} }

// Run runs h.
//
// The calling goroutine must be one of the node's own: a program may have locked one of its goroutines to a thread,
// and the runtime lets no such goroutine switch to a coroutine that another has made.
func (p *Pool) Run(c *Call, h Handler) Result {
	if failure := p.admit(c); failure != nil {
		return failed(failure)
	}
	r := p.take()
	if r == nil {
		reply, err := h.Handle(nil)
		return Result{Reply: reply, Err: err}
	}
	return r.run(c, h)
}

// admit returns why c may not run now; nil if it may.
func (p *Pool) admit(c *Call) *Failure {
	if hung := p.hung.Load(); hung != nil && !c.Kind.deferred() {
		if failure := cmp.Or((*hung)[c.identity(0)], (*hung)[c.keyIdentity()], (*hung)[c.callerIdentity()], (*hung)[c.methodIdentity()]); failure != nil {
			return failure
		}
	}
	return p.deaths.admit(c)
}

// take returns an idle runner or a new one; nil after Close.
func (p *Pool) take() *Runner {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.idle); n > 0 {
		r := p.idle[n-1]
		p.idle[n-1] = nil
		p.idle = p.idle[:n-1]
		return r
	}
	if !p.watched {
		p.watched = p.watchdog.Go(p.watch)
	}
	if !p.watched {
		return nil
	}
	r := &Runner{pool: p, note: p.notes.take()}
	r.resume, r.stop = iter.Pull(r.loop)
	p.runners[r] = struct{}{}
	return r
}

// put makes r idle.
func (p *Pool) put(r *Runner) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r.idleTicks = 0
	p.idle = append(p.idle, r)
}

// forget removes a runner that ends.
func (p *Pool) forget(r *Runner) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.runners, r)
	p.notes.put(r.note)
}

// Hurry treats the contexts of all calls as ended, because the node stops.
func (p *Pool) Hurry() { p.stopping.Store(true) }

// Close waits until each call has returned or is abandoned. It may be called twice.
func (p *Pool) Close() error {
	p.Hurry()
	p.watchdog.Stop()
	system.Wake(p.closed)
	p.watchdog.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	err := p.notes.close()
	p.notes = nil
	return err
}
