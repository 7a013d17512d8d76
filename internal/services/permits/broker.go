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
	// Restarted says that an earlier process of this node may have held permits.
	Restarted bool

	// Others returns the other members that share the limits, in a new slice. It returns none while any member lacks
	// Capability, so that each node then enforces the limits alone.
	Others  func() []ring.NodeID
	Up      func(ring.NodeID) bool            // whether this node reaches the member
	Seen    func(ring.NodeID) bool            // whether any node reaches the member, according to gossip
	Avoided func(ring.NodeID) bool            // whether the member is draining or slow
	Stretch func(time.Duration) time.Duration // lengthens a timeout if round trips between members are long
	// Call returns the result of Broker.Serve on another node.
	Call func(context.Context, ring.NodeID, *Request) (Reply, error)
}

// Broker is a node's entry point to the limits of all tasks, with one limiter for each task name. It outlasts a resize
// of the ring, and is safe for concurrent use.
type Broker struct {
	cfg     Config
	opened  time.Time
	ctx     context.Context // ends at Close
	cancel  context.CancelFunc
	workers system.Group
	detours atomic.Uint64 // selects the member through which deliver forwards; incremented when forwarding fails

	limitersMu sync.Mutex
	limiters   map[Name]*limiter // by the task's present name
	renamed    map[Name]Name     // maps each declared name of a task, former or present, to the present one
	lending    map[Name]bool     // the tasks whose permits go to workers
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

// Close ends the broker's goroutines, and waits for them. The caller must have ended the node's tries, because Close
// tells the other members that their permits are free.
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

// now is the clock for rates and pauses: the real time, plus any time that a simulation has skipped.
func (b *Broker) now() time.Time { return time.Now().Add(b.cfg.Skips.Total()) }

// process identifies this run of the node, by the time of its start.
func (b *Broker) process() int64 { return b.opened.UnixNano() }

func (b *Broker) members() []ring.NodeID { return append(b.cfg.Others(), b.cfg.Self) }

func (b *Broker) alive(node ring.NodeID) bool {
	return node == b.cfg.Self || b.cfg.Up(node) || b.cfg.Seen(node)
}

func (b *Broker) reaches(node ring.NodeID) bool { return node == b.cfg.Self || b.cfg.Up(node) }

// majority reports whether more than half of the members meet a condition. If exactly half do, the member with the
// lowest ID decides, leaving out those that are draining or slow unless all are. So when one of two members is drained
// and restarted, the other still counts as a majority, and keeps its permits.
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

// presentName returns this node's name for a task, given the name and the former names by which the caller knows it.
// limitersMu is held.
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
		l.loans.possible = b.lending[name]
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

// Serve answers a member's request, or forwards it if it is addressed to another node.
func (b *Broker) Serve(ctx context.Context, r *Request) (reply Reply, _ error) {
	if r.To != b.cfg.Self {
		ctx, cancel := context.WithTimeout(ctx, b.cfg.Stretch(callTimeout))
		defer cancel()
		return b.cfg.Call(ctx, r.To, r)
	}
	l := b.limiterOf(r.Name, r.Formerly...)
	l.change(func() { reply = l.serve(r) })
	reply.Process = b.process()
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
