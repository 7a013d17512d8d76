package env

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"slices"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/optional"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/tally"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/residents"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/internal/background"
	"github.com/ringcore/ringcore/vnodes/storage"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Env is what all parts share: configuration, files, and leaf facilities that call no
// part. Its fields do not change after Open.
type Env struct {
	Config    Config
	Log       *slog.Logger
	Now       func() time.Time
	Node      ring.NodeID
	Rings     Rings
	Transfers Transfers
	Services  map[uint32]*service.Service
	Listed    []*service.Service // those of Services that are not built in

	Successor    bool     // it has come from OpenNext, so the node has not been away
	base         string   // Config.Dir as it was given; see dirOf
	filesAtStart []string // the slot files in the journal, sorted
	folder       folder

	Journal *journal.Journal
	Storage storage.Storage
	Disk    *storage.Disk // nil with memory storage
	Clock   *clock.Clock
	Stamps  *clock.Stamper
	Faults  *Faults
	Pacer   *Pacer
	Budget  *background.Budget
	Valve   *pressure.Valve // of Disk; with memory storage it knows only the disks of peers

	Warnings    *Warnings
	Handlers    *contain.Pool
	Tries       *tries.Table       // the node's, which outlasts a resize; a host without a node has its own
	Permits     *permits.Broker    // likewise
	Workers     *exchange.Exchange // likewise
	Tally       *tally.Board       // likewise
	FailedTries LogLimit           // of deferred calls
	Residents   *residents.Budget

	Ctx    context.Context // ends at Stop
	cancel context.CancelFunc
	Tasks  system.Group // every goroutine of the host except the vnodes' workers
}

// Open fills in the defaults of cfg, checks its services and opens the files.
func Open(cfg Config) (*Env, error) { return open(cfg, cfg.Rings.Ring()) }

// open is Open for the rings of the size of r.
func open(cfg Config, r *ring.Ring) (*Env, error) {
	cfg = cfg.withDefaults()
	if _, err := strconv.ParseUint(string(cfg.Node), 16, 64); err != nil {
		return nil, fmt.Errorf("node id %q: must be 16 hexadecimal digits", cfg.Node)
	}
	base := cfg.Dir
	rings := &sizedRings{Rings: cfg.Rings}
	rings.last.Store(r)
	cfg.Dir = dirOf(base, r)
	e := &Env{
		Config: cfg, Log: cfg.Logger, Now: cfg.Now, Node: cfg.Node, Rings: rings, Transfers: sizedTransfers{cfg.Transfers, cfg.Rings, r.Q()}, base: base,
		Services: make(map[uint32]*service.Service), Faults: newFaults(), Pacer: newPacer(cfg.Rates, cfg.HintBytes),
		Warnings: newWarnings(cfg.Logger), Budget: background.NewBudget(cfg.BackgroundIOPS), Valve: new(pressure.Valve),
		Residents: residents.NewBudget(),
	}
	if err := e.register(cfg.Services); err != nil {
		return nil, err
	}
	if err := e.openFiles(); err != nil {
		return nil, err
	}
	if err := e.Journal.PinEpoch(heldIn(dirsAbove(base, r.Q())...)); err != nil { // r may be from before a resize
		return nil, errors.Join(err, e.Close())
	}
	e.Handlers = cfg.Handlers
	if e.Handlers == nil {
		e.Handlers = contain.New(contain.Config{Logger: e.Log})
	}
	e.Tries = cfg.Tries
	if e.Tries == nil {
		unreachable := func(ring.NodeID) bool { return false }
		e.Tries = tries.New(tries.Config{Self: e.Node, Logger: e.Log, Ring: cfg.Rings.Ring, Up: unreachable, Seen: unreachable})
	}
	e.Permits = cfg.Permits
	if e.Permits == nil {
		e.Permits = permits.New(permits.Config{Self: e.Node, Logger: e.Log})
	}
	e.Workers = cfg.Workers
	if e.Workers == nil { // no worker reaches it, so it starts nothing that would need a Close
		e.Workers = exchange.New(exchange.Config{Self: e.Node})
	}
	e.declareLimits()
	e.warnOfLongTimeouts()
	e.Tally = cmp.Or(cfg.Tally, new(tally.Board))
	e.Ctx, e.cancel = context.WithCancel(context.Background())
	return e, nil
}

// Stop ends Ctx and waits for all tasks.
func (e *Env) Stop() {
	e.Tasks.Stop()
	e.cancel()
	e.Tasks.Close()
	if e.Config.Tries == nil {
		e.Tries.Close()
	}
	if e.Config.Permits == nil {
		e.Permits.Close()
	}
}

// Close closes the clock and the files, after Stop.
func (e *Env) Close() error {
	var err error
	if e.Handlers != e.Config.Handlers && e.Handlers != nil {
		err = e.Handlers.Close()
	}
	return errors.Join(err, e.Clock.Close(), e.closeFiles())
}

func (e *Env) register(services []vnodes.Service) error {
	r := e.Rings.Ring()
	for i, s := range services {
		svc, err := service.New(s, i, r.Q())
		if err != nil {
			return err
		}
		if other := e.Services[svc.ID]; other != nil {
			return fmt.Errorf("service %s: its id is that of service %s; choose another name", s.Name, other.Name)
		}
		if svc.MergeMayHang() {
			svc.Contain = e.containMerges(svc)
		}
		svc.Warn = func(key []byte, w vnodes.Warning) { e.Warnings.Raise(s.Name, key, w) }
		e.Services[svc.ID] = svc
		if !svc.BuiltIn {
			e.Listed = append(e.Listed, svc)
		}
		if typed, ok := svc.Proto.(optional.TypeDoubter); ok {
			for _, w := range typed.DoubtfulTypes() {
				e.Warnings.Raise(s.Name, nil, w)
			}
		}
	}
	return nil
}

// ServiceNamed returns a service that another node asks for.
func (e *Env) ServiceNamed(name string) (*service.Service, error) {
	if svc := e.Services[wire.ServiceID(name)]; svc != nil {
		return svc, nil
	}
	return nil, wire.Errorf(wire.Refused, "service %s is not registered on this node; start it with the same services as the others", name)
}

// Observe moves the clock past a time seen in records of svc, unless that may be a fallback's.
func (e *Env) Observe(svc *service.Service, t uint64) {
	if svc.Replicas(e.Rings.Ring()) == 1 {
		e.Stamps.ObserveSole(t)
		return
	}
	e.Clock.ObserveTrusted(t)
}

// DiscoveryTime is how long after the start a member that is not up may just not have been reached yet.
const DiscoveryTime = 5 * time.Second

// Wait returns the time of so many round trips to the farthest member, or floor if that is longer.
func (e *Env) Wait(floor time.Duration, trips int) time.Duration {
	return e.Config.RoundTrips.Wait(floor, trips)
}

// WaitFor is Wait for work that involves only node.
func (e *Env) WaitFor(node ring.NodeID, floor time.Duration, trips int) time.Duration {
	return e.Config.RoundTrips.WaitFor(node, floor, trips)
}

// Epoch returns the version of the ring in force.
func (e *Env) Epoch() uint64 { return uint64(e.Rings.Ring().Epoch) }

// Fail answers r with an error code.
func (e *Env) Fail(r *wire.Request, code wire.Code, message string) {
	r.Reply(code, e.Epoch(), []byte(message))
}

// FailErr answers r with err.
func (e *Env) FailErr(r *wire.Request, err error) {
	coded := AsError(err)
	e.Fail(r, coded.Code, coded.Message)
}

// Reply answers r with body, or with err if that is not nil.
func (e *Env) Reply(r *wire.Request, body []byte, err error) {
	if err != nil {
		e.FailErr(r, err)
		return
	}
	r.Reply(wire.OK, e.Epoch(), body)
}

// AsError gives err a code: its own if it has one.
func AsError(err error) *wire.Error {
	if we, ok := errors.AsType[*wire.Error](err); ok {
		return we
	}
	switch {
	case errors.Is(err, storage.ErrClosed):
		return wire.Errorf(wire.Moved, "the vnode has stopped here")
	case errors.Is(err, storage.ErrDiskFull), vfs.IsDiskFull(err):
		return wire.Errorf(wire.DiskFull, "%v", err)
	case errors.Is(err, storage.ErrCorrupt):
		return wire.Errorf(wire.Corrupt, "%v", err)
	case errors.Is(err, clock.ErrAhead):
		return wire.Errorf(wire.ClockAhead, "%v", err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return wire.Errorf(wire.Deadline, "%v", err)
	}
	return wire.Errorf(wire.Internal, "%v", err)
}

// Failpoint tells a test that a step has reached p. An error ends the step there.
func (e *Env) Failpoint(p wire.Failpoint) error {
	if e.Config.Failpoint == nil {
		return nil
	}
	return e.Config.Failpoint(p)
}

// Moving reports whether a transfer of p is open.
func (e *Env) Moving(p ring.Partition) bool {
	for _, s := range e.Transfers.Sessions() {
		if s.Partition == p {
			return true
		}
	}
	return false
}

// IsMember reports whether node is a member, up or not.
func (e *Env) IsMember(node ring.NodeID) bool {
	return node == e.Node || slices.Contains(e.Transfers.Others(), node)
}

// Guard runs a user's function; a panic becomes an error and is logged.
func (e *Env) Guard(svc *service.Service, p ring.Partition, fn func() ([]byte, error), call ...any) (reply []byte, err error) {
	defer func() {
		if why := recover(); why != nil {
			reply = nil
			err = e.Panicked(svc, p, why, call...)
		}
	}()
	reply, err = fn()
	service.ProbeError(err)
	return reply, err
}

// Panicked logs a panic of user code and turns it into an error. call says what ran, for the log.
func (e *Env) Panicked(svc *service.Service, p ring.Partition, why any, call ...any) error {
	attrs := append([]any{"service", svc.Name, "partition", p}, call...)
	e.Log.Error("vnode panicked", append(attrs, "err", why, "stack", string(debug.Stack()))...)
	return fmt.Errorf("%w: %v", service.ErrPanicked, why)
}

// Involved are the services whose data s moves under ring r.
func (e *Env) Involved(s *journal.Session, r *ring.Ring) []*service.Service {
	var all []*service.Service
	for _, svc := range e.Services {
		if s.Moves(svc.Replicas(r)) {
			all = append(all, svc)
		}
	}
	return all
}

// A service is idle if this node has run it, and its program now lacks it. The journal remembers it. Its
// files, hint leases and staged data are kept until it runs again or the cluster removes it. Meanwhile no
// slot moves to or from this node, and no GC watermark rises.

// IsIdle reports whether the named service is idle.
func (e *Env) IsIdle(name string) bool {
	_, known := e.Journal.Get(journal.ReplicasPrefix + name)
	return known && e.Services[wire.ServiceID(name)] == nil
}

// IdleServices returns the idle services, sorted by name.
func (e *Env) IdleServices() (all []*service.Service) {
	for _, name := range e.Journal.Keys(journal.ReplicasPrefix) {
		if e.IsIdle(name) {
			value, _ := e.Journal.Get(journal.ReplicasPrefix + name)
			n, _ := strconv.Atoi(string(value)) // PinReplicas reports damage when the service runs
			all = append(all, service.Bare(name, n))
		}
	}
	return all
}

// AllServices returns the idle and the running services.
func (e *Env) AllServices() []*service.Service {
	return slices.AppendSeq(e.IdleServices(), maps.Values(e.Services))
}

// CheckNoneIdle fails if a service is idle. The Registry may not know that yet.
func (e *Env) CheckNoneIdle() error {
	if idle := e.IdleServices(); len(idle) > 0 {
		return wire.Errorf(wire.Refused, "service %s is not running on node %s", idle[0].Name, e.Node)
	}
	return nil
}

// restoreInventory writes what the node has declared into a new journal, so that a node that has lost its
// files still knows its idle services, and does not repeat a removal.
func (e *Env) restoreInventory() error {
	v := e.Config.Registry.Declared()
	changes := []storage.Change{storage.Raise(journal.RemovedKey, uint64(v.Removed))}
	for _, services := range []map[string]int{v.Running, v.Idle} {
		for name, n := range services {
			changes = append(changes, storage.Change{Key: journal.ReplicasPrefix + name, Value: []byte(strconv.Itoa(n))})
		}
	}
	return <-e.Journal.Apply(changes...)
}
