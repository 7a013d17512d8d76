package permits

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// commandTime limits a command to the home. It allows for an election, and leaves time for another within a lease.
	commandTime = 4 * time.Second
	// lastSyncTime is how long a node that stops waits for its last releases.
	lastSyncTime = 500 * time.Millisecond
)

// Config says how a Broker reaches its cluster. Without a cluster it needs only Self and Logger, and keeps its records in memory.
type Config struct {
	Self   ring.NodeID
	Logger *slog.Logger
	Skips  *clustertime.Skips

	Others   func() []ring.NodeID              // the other members that share the limits, in a new slice
	Stretch  func(time.Duration) time.Duration // lengthens a timeout if round trips between members are long
	Replicas func() Replicas
	// Removed counts the members that were ever removed by force.
	Removed func() int
	// KnowsWorkers reports whether the node has lately heard of any worker.
	KnowsWorkers func() bool
	// Command sends a command to the leader of the home.
	Command func(context.Context, []byte) ([]byte, error)
	// Nudge calls Broker.Nudged on another node.
	Nudge func(context.Context, ring.NodeID, []Name) error
}

// Replicas says whether the home can spare a replica. Leases are longer while it is about to stop: see drainLease.
type Replicas uint8

// The states.
const (
	Enough   Replicas = iota // it goes on without any one of them, or it would lose its records anyway
	Few                      // it needs all of them
	Draining                 // it needs one that is about to stop
)

// Broker is a node's entry point to the limits of all tasks, with one limiter for each task name. It outlasts a resize
// of the ring, and is safe for concurrent use.
type Broker struct {
	cfg     Config
	process uint64
	ctx     context.Context // ends at Close
	cancel  context.CancelFunc
	workers system.Group

	protocol atomic.Pointer[protocol]
	keeper   atomic.Pointer[keeper] // nil unless this node leads the home
	witness  witness
	closing  closing

	limitersMu sync.Mutex
	limiters   map[Name]*limiter // by the task's present name
	renamed    map[Name]Name     // maps each declared name of a task, former or present, to the present one
	declared   map[Name]Rule     // by the present name
}

// protocol says who serves the desks. With the zero value, they wait.
type protocol struct {
	records bool
	older   Older
}

// New returns a broker, which starts no goroutine until a limit is used. In a cluster it grants nothing before UseRecords.
func New(cfg Config) *Broker {
	b := &Broker{cfg: cfg, process: rand.Uint64()}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.closing.heard = make(chan struct{}, 1)
	b.protocol.Store(new(protocol))
	if cfg.Command == nil {
		b.standAlone()
	}
	return b
}

// UseRecords has the home serve the desks from now on, or nobody.
func (b *Broker) UseRecords(on bool) {
	b.use(&protocol{records: on})
	if on {
		b.Greet()
	}
}

func (b *Broker) use(p *protocol) {
	b.protocol.Store(p)
	b.closing.is.Store(false)
	b.each(func(l *limiter) { l.term = 0 })
}

// Wake has the desks look at Config.Replicas again.
func (b *Broker) Wake() { b.each(func(*limiter) {}) }

// Close ends the broker's goroutines, and waits for them. It then sends the releases that are left, so that nobody has to
// wait for their leases.
func (b *Broker) Close() {
	b.cancel()
	b.workers.Close()
	if !b.protocol.Load().records {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), b.cfg.Stretch(lastSyncTime))
	defer cancel()
	var calls sync.WaitGroup
	b.each(func(l *limiter) {
		if last := l.lastSync(); last != nil {
			calls.Go(func() { _ = b.command(ctx, &request{Sync: last}, new(reply)) }) // after a failure, the records expire
		}
	})
	calls.Wait()
}

// Declare makes a task known before it is used, with its former names. During a deploy that renames it, the members then
// share one limit under whichever name each of them knows.
func (b *Broker) Declare(name Name, formerly []string, rule Rule) {
	b.limitersMu.Lock()
	defer b.limitersMu.Unlock()
	put(&b.declared, name, rule)
	put(&b.renamed, name, name)
	for _, former := range formerly {
		put(&b.renamed, Name{name.Service, former}, name)
	}
}

// Declared returns the rules of the program's tasks that have a Limit.
func (b *Broker) Declared() []Rule {
	b.limitersMu.Lock()
	defer b.limitersMu.Unlock()
	return slices.Collect(maps.Values(b.declared))
}

// Now is the clock for rates and pauses: the real time, plus any time that a simulation has skipped.
func (b *Broker) Now() time.Time { return time.Now().Add(b.cfg.Skips.Total()) }

// presentName returns this node's name for a task, given the names by which the caller knows it. limitersMu is held.
func (b *Broker) presentName(names ...Name) Name {
	for _, name := range names {
		if present, declared := b.renamed[name]; declared {
			return present
		}
	}
	return names[0]
}

func (b *Broker) limiterOf(names ...Name) *limiter {
	b.limitersMu.Lock()
	defer b.limitersMu.Unlock()
	name := b.presentName(names...)
	if b.limiters[name] == nil {
		l := &limiter{Broker: b, names: []Name{name}, declared: b.declared[name], woken: make(chan struct{}, 1)}
		l.desk.leases.next = firstNumber()
		for former, present := range b.renamed {
			if present == name && former != name {
				l.names = append(l.names, former)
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

// Nudged takes the keeper's hint that it has news for the desk of a task. Without names, the keeper asks for a greeting.
func (b *Broker) Nudged(names []Name) {
	if len(names) == 0 {
		b.Greet()
		return
	}
	l := b.limiterOf(names...)
	l.change(func() { l.nudged = true })
}

func (b *Broker) command(ctx context.Context, r *request, answer *reply) error {
	r.From = b.cfg.Self
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Stretch(commandTime))
	defer cancel()
	body, err = b.cfg.Command(ctx, body)
	if err != nil {
		b.cfg.Logger.Debug("permits not exchanged", "err", err)
		return err
	}
	err = json.Unmarshal(body, answer)
	b.closing.note(answer)
	return err
}

// loop calls tend whenever woken gets a value or the wait that it has returned is over, until ctx ends.
func loop(ctx context.Context, woken <-chan struct{}, tend func() time.Duration) {
	timer := time.NewTimer(retryPause)
	defer timer.Stop()
	for {
		timer.Stop()
		if wait := tend(); wait != never {
			timer.Reset(wait)
		}
		select {
		case <-timer.C:
		case <-woken:
		case <-ctx.Done():
			return
		}
	}
}
