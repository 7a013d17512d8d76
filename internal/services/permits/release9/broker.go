package release9

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/metadata/ring"
)

const callTimeout = time.Second

// Config says how a Broker reaches its cluster.
type Config struct {
	Self   ring.NodeID
	Logger *slog.Logger
	Desks  *permits.Broker
	// Restarted says that an earlier process of this node may have held permits.
	Restarted bool
	// AfterRecords says that permits were records until now, and had leases of that protocol.
	AfterRecords bool

	// Others returns the other members that share the limits, in a new slice. It returns none while any member lacks
	// permits.Capability, so that each node then enforces the limits alone.
	Others  func() []ring.NodeID
	Up      func(ring.NodeID) bool            // whether this node reaches the member
	Seen    func(ring.NodeID) bool            // whether any node reaches the member, according to gossip
	Avoided func(ring.NodeID) bool            // whether the member is draining or slow
	Stretch func(time.Duration) time.Duration // lengthens a timeout if round trips between members are long
	// Call returns the result of Broker.Serve on another node.
	Call func(context.Context, ring.NodeID, *Request) (Reply, error)
}

// Broker speaks the protocol for the desks of one node, with one limiter for each task name. It outlasts a resize
// of the ring, and is safe for concurrent use.
type Broker struct {
	cfg     Config
	opened  time.Time
	ctx     context.Context // ends at Close
	cancel  context.CancelFunc
	workers system.Group
	detours atomic.Uint64 // selects the member through which deliver forwards; incremented when forwarding fails

	limitersMu sync.Mutex
	limiters   map[permits.Name]*limiter // by the task's present name
}

// New returns a broker, which starts no goroutine until a limit is used.
func New(cfg Config) *Broker {
	b := &Broker{cfg: cfg, opened: time.Now()}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	return b
}

// Close ends the broker's goroutines, and waits for them. The caller must have ended the node's tries, because Close
// tells the other members that their permits are free.
func (b *Broker) Close() {
	b.Retire()
	b.sayFarewell()
}

// Retire ends the broker's goroutines, while the node's tries go on.
func (b *Broker) Retire() {
	b.cancel()
	b.workers.Close()
}

func (b *Broker) now() time.Time { return b.cfg.Desks.Now() }

// Wake implements permits.Older.
func (b *Broker) Wake(name permits.Name) { system.Wake(b.limiterOf(name).woken) }

// Backlogs implements permits.Older.
func (b *Broker) Backlogs(service string) (all []permits.Backlog) {
	b.each(func(l *limiter) {
		if l.name.Service == service && l.keeper != nil {
			all = append(all, l.keeper.ledger.Backlogs(l.name.Task, b.now())...)
		}
	})
	return all
}

// Due implements permits.Older.
func (b *Broker) Due(note func(name permits.Name, at time.Time)) {
	b.each(func(l *limiter) {
		if l.underWay() {
			note(l.name, time.Time{})
		}
		if l.keeper == nil {
			return
		}
		if due, ok := l.keeper.ledger.NextTimer(); ok {
			note(l.name, due)
		}
	})
}

// underWay reports whether permits are being exchanged, so that a try may start although no timer fires.
func (l *limiter) underWay() bool {
	if l.keeper == nil {
		return l.desk.State().Active && !l.nudged.IsZero()
	}
	for _, to := range l.keeper.links {
		if to.calling || to.account.HasNews() {
			return true
		}
	}
	return l.keeper.ledger.Changed()
}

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

func (b *Broker) limiterOf(name permits.Name, formerly ...string) *limiter {
	desk := b.cfg.Desks.Desk(name, formerly)
	name, formerly = desk.Names()
	b.limitersMu.Lock()
	defer b.limitersMu.Unlock()
	if b.limiters[name] == nil {
		l := &limiter{Broker: b, name: name, formerly: formerly, desk: desk, woken: make(chan struct{}, 1), updated: b.opened}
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
