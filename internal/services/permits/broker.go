package permits

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const callTimeout = time.Second

// Config says how a Broker reaches its cluster. Without a cluster it needs only Self and Logger.
type Config struct {
	Self   ring.NodeID
	Logger *slog.Logger
	Skips  *clustertime.Skips

	Others  func() []ring.NodeID              // the members that share the limits, in a new slice; none while one lacks Capability
	Up      func(ring.NodeID) bool            // whether this node reaches it
	Seen    func(ring.NodeID) bool            // whether any node does, according to gossip
	Avoided func(ring.NodeID) bool            // whether it drains or is slow
	Stretch func(time.Duration) time.Duration // prolongs a wait if members are far away
	// Call returns the result of Broker.Serve on another node.
	Call func(context.Context, ring.NodeID, *Request) (Reply, error)
}

// Broker is one node's part in all limits. It outlasts a resize, and is safe for concurrent use.
type Broker struct {
	cfg     Config
	opened  time.Time
	ctx     context.Context // ends at Close
	cancel  context.CancelFunc
	workers system.Group
	detours atomic.Uint64 // chooses the member that passes requests on; rises when that fails

	limitersMu sync.Mutex
	limiters   map[Name]*limiter // by present name
	renamed    map[Name]Name     // the present name of each former one
}

// New returns a broker, which starts no goroutine until a limit is used.
func New(cfg Config) *Broker {
	if cfg.Others == nil {
		cfg.Others = func() []ring.NodeID { return nil }
		cfg.Avoided = func(ring.NodeID) bool { return false }
		cfg.Stretch = func(d time.Duration) time.Duration { return d }
	}
	b := &Broker{cfg: cfg, opened: time.Now()}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	return b
}

// Close ends the broker's goroutines, and waits for them. The node's tries have ended.
func (b *Broker) Close() {
	b.cancel()
	b.workers.Close()
	b.sayFarewell()
}

// Declare makes a task known before it is used, with its former names. During a deploy that renames it, the members then
// share one limit under whichever name each of them knows.
func (b *Broker) Declare(name Name, formerly []string) {
	b.limitersMu.Lock()
	defer b.limitersMu.Unlock()
	put(&b.renamed, name, name)
	for _, former := range formerly {
		put(&b.renamed, Name{name.Service, former}, name)
	}
}

// now is the time by which rates and pauses pass.
func (b *Broker) now() time.Time { return time.Now().Add(b.cfg.Skips.Total()) }

func (b *Broker) members() []ring.NodeID { return append(b.cfg.Others(), b.cfg.Self) }

func (b *Broker) alive(node ring.NodeID) bool {
	return node == b.cfg.Self || b.cfg.Up(node) || b.cfg.Seen(node)
}

func (b *Broker) reaches(node ring.NodeID) bool { return node == b.cfg.Self || b.cfg.Up(node) }

// majority reports whether most members meet a condition. The lowest ID breaks a tie, but one that drains comes last, so
// that the other of two members keeps its permits through a restart.
func (b *Broker) majority(members []ring.NodeID, meets func(ring.NodeID) bool) bool {
	n := 0
	for _, node := range members {
		if meets(node) {
			n++
		}
	}
	if 2*n != len(members) {
		return 2*n > len(members)
	}
	if staying := slices.DeleteFunc(slices.Clone(members), b.cfg.Avoided); len(staying) > 0 {
		return meets(slices.Min(staying))
	}
	return meets(slices.Min(members))
}

// presentName returns what this node calls the task that has a name, and has had others. limitersMu is held.
func (b *Broker) presentName(name Name, formerly []string) Name {
	for _, task := range slices.Concat([]string{name.Task}, formerly) {
		if present, declared := b.renamed[Name{name.Service, task}]; declared {
			return present
		}
	}
	return name
}

func (b *Broker) limiterOf(name Name, formerly ...string) *limiter {
	b.limitersMu.Lock()
	defer b.limitersMu.Unlock()
	name = b.presentName(name, formerly)
	if b.limiters[name] == nil {
		l := &limiter{Broker: b, name: name, woken: make(chan struct{}, 1), updated: b.opened}
		for former, present := range b.renamed {
			if present == name && former != name {
				l.formerly = append(l.formerly, former.Task)
			}
		}
		put(&b.limiters, name, l)
		b.workers.Go(l.run)
	}
	return b.limiters[name]
}

// each calls fn with every limiter, under its mutex.
func (b *Broker) each(fn func(*limiter)) {
	b.limitersMu.Lock()
	all := slices.Collect(maps.Values(b.limiters))
	b.limitersMu.Unlock()
	for _, l := range all {
		l.change(func() { fn(l) })
	}
}

// Serve answers the request of a member, or passes it on.
func (b *Broker) Serve(ctx context.Context, r *Request) (reply Reply, _ error) {
	if r.To != b.cfg.Self {
		ctx, cancel := context.WithTimeout(ctx, b.cfg.Stretch(callTimeout))
		defer cancel()
		return b.cfg.Call(ctx, r.To, r)
	}
	l := b.limiterOf(r.Name, r.Formerly...)
	l.change(func() { reply = l.serve(r) })
	return reply, nil
}

// deliver sends a request, through a third member if the direct link is broken.
func (b *Broker) deliver(r *Request) (Reply, error) {
	if b.reaches(r.To) {
		return b.Serve(b.ctx, r)
	}
	reached := slices.DeleteFunc(b.cfg.Others(), func(node ring.NodeID) bool { return !b.cfg.Up(node) })
	if len(reached) == 0 {
		return b.Serve(b.ctx, r)
	}
	ctx, cancel := context.WithTimeout(b.ctx, b.cfg.Stretch(callTimeout))
	defer cancel()
	detour := b.detours.Load()
	reply, err := b.cfg.Call(ctx, reached[detour%uint64(len(reached))], r)
	if err != nil {
		b.detours.CompareAndSwap(detour, detour+1)
	}
	return reply, err
}
