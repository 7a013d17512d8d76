package host

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/cut"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/exact"
	"github.com/ringcore/ringcore/vnodes/host/internal/expiry"
	"github.com/ringcore/ringcore/vnodes/host/internal/fold"
	"github.com/ringcore/ringcore/vnodes/host/internal/follow"
	"github.com/ringcore/ringcore/vnodes/host/internal/handoff"
	"github.com/ringcore/ringcore/vnodes/host/internal/hints"
	"github.com/ringcore/ringcore/vnodes/host/internal/leading"
	"github.com/ringcore/ringcore/vnodes/host/internal/quiesce"
	"github.com/ringcore/ringcore/vnodes/host/internal/repair"
	"github.com/ringcore/ringcore/vnodes/host/internal/sample"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/tail"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Manager runs the vnodes of one node in one cluster. It wires the parts together and is their face to the rest of
// the node. Its methods may be called from any goroutine.
type Manager struct {
	env      *env.Env
	slots    *slot.Table
	jobs     *transfer.Jobs
	groups   *exact.Groups
	handoffs *handoff.Part
	hints    *hints.Part
	repair   *repair.Part
	deferred *deferred.Part
	leading  *leading.Part
	rounds   *cut.Part

	started time.Time
	lacked  *sync.Map   // by service.VnodeID, the rejoining slots whose service a replica has lacked; see awaitsEntries
	frozen  atomic.Bool // see Freeze
	idle    *idleFiles
}

// Open starts the vnodes of a node: it resumes what a crash interrupted, then
// follows the ring until Close.
func Open(cfg Config) (*Manager, error) {
	e, err := env.Open(cfg)
	if err != nil {
		return nil, err
	}
	m, err := newManager(e)
	if err == nil {
		err = m.start()
	}
	if err != nil {
		return nil, err
	}
	return m, nil
}

// Valve returns the back-pressure of this node's disk, which also knows the rates that its peers have reported.
func (m *Manager) Valve() *pressure.Valve { return m.env.Valve }

// EndsTransaction reports whether a command only ends a transaction. Such a command is not refused for overload, since
// its keys would stay locked.
func (m *Manager) EndsTransaction(serviceID uint32, cmd []byte) bool {
	svc := m.env.Services[serviceID]
	return svc != nil && svc.Ends(cmd)
}

// newManager makes the parts, none of which runs yet. It closes e if it fails.
func newManager(e *env.Env) (*Manager, error) {
	m := &Manager{env: e, slots: slot.NewTable(e), jobs: transfer.NewJobs(e), lacked: new(sync.Map)}
	m.idle = &idleFiles{make(map[service.VnodeID]storage.Digest)}
	if err := m.compose(); err != nil {
		e.Stop()
		return nil, errors.Join(err, e.Close())
	}
	return m, nil
}

// start closes m if it fails.
func (m *Manager) start() error {
	e := m.env
	m.started = time.Now()
	for _, step := range []func() error{
		func() error { return m.applyRemovals(false) }, m.forgetRemoved, e.PinReplicas,
		m.handoffs.Resume, m.resumeFiles, m.repair.Resume,
	} {
		if err := step(); err != nil {
			return errors.Join(err, m.Close())
		}
	}
	m.install() // unless the ring is older than the pinned epoch
	m.repair.Start()
	m.groups.Start()
	m.slots.Start()
	skipped := m.allowSkips()
	e.Tasks.Go(func() { expiry.Sweep(m.slots, skipped) })
	m.hints.Start()
	m.leading.Start()
	sample.Start(m.slots)
	e.Tasks.Go(m.followRing)
	e.Tasks.Go(e.WatchFiles)
	return nil
}

// compose makes the parts, and gives each what it needs of the others.
func (m *Manager) compose() (err error) {
	// The observers of every vnode; see slot.Observer. cut.New, deferred.New and leading.New register theirs below.
	tail.Register(m.slots)
	quiesce.Register(m.slots)
	fold.Register(m.slots)
	follow.Register(m.slots)
	expiry.Register(m.slots)
	m.slots.Register(slot.ObserveRuns)

	if m.hints, err = hints.Open(m.slots, m.jobs, func() { m.repair.RingIsCurrent() }); err != nil {
		return err
	}
	if m.groups, err = exact.Open(m.slots); err != nil {
		return err
	}
	m.slots.Logs = m.groups
	m.slots.Install = m.install
	m.slots.Dispatch = m.Dispatch
	m.rounds = cut.New(m.slots, m.groups, m.hints)
	m.deferred = deferred.New(m.slots)
	m.leading = leading.New(m.slots, m.groups)
	m.groups.AfterResigning = m.leading.AfterResigning
	m.registerWitness() // last, so that it sees the writes which other observers add
	m.handoffs = handoff.New(handoff.Needs{
		Slots: m.slots, Jobs: m.jobs, Logs: m.groups, Hints: m.hints,
		Fill: func(ctx context.Context, d *transfer.Job, services []*service.Service) error {
			return m.repair.FillAdded(ctx, d, services)
		},
	})
	m.repair = repair.New(repair.Needs{
		Slots: m.slots, Jobs: m.jobs, Logs: m.groups, Staging: m.handoffs, Hinted: m.hints.KeptPartitions, Replaced: m.deferred.Search,
		ReopenHints: m.hints.Reopen,
	})
	m.groups.Merge = m.repair.MergeVoters
	return nil
}

// resumeFiles reopens hints, deletes the staging files of sessions that were not ready, and
// journals slot files that were created just before a crash.
func (m *Manager) resumeFiles() error {
	names, err := m.env.Storage.List()
	if err != nil {
		return fmt.Errorf("list files: %w", err)
	}
	for _, name := range names {
		switch svc, id, ok := m.env.VnodeOfFile(name); {
		case strings.HasSuffix(name, service.StagingSuffix):
			err = m.handoffs.ResumeFile(name)
		case !ok: // its service is not registered in this run
		case id.Fallback != "":
			err = m.hints.Reopen(svc, id.Partition, id.Fallback)
		case !m.env.Journal.HasFile(name):
			err = m.env.Journal.MarkFile(name)
		}
		if err != nil {
			return fmt.Errorf("file %s of an earlier run: %w", name, err)
		}
	}
	return nil
}

// Parts gives the tests of the packages under internal access to the manager's parts. It is no part of the API.
func (m *Manager) Parts() (*slot.Table, *hints.Part, *repair.Part) { return m.slots, m.hints, m.repair }

// Freeze turns the refusal of commands and effects on or off, and returns when those admitted
// earlier have ended. A node that is about to give up its data uses it to be sure of what it
// holds.
func (m *Manager) Freeze(on bool) {
	m.frozen.Store(on)
	if !on {
		return
	}
	var all sync.WaitGroup // a vnode with undecided writes and no leader waits for seconds
	for _, v := range m.slots.WithFallbacks() {
		all.Go(func() {
			if v.Drain() {
				_ = exact.AwaitLogged(m.env.Ctx, v) // without a leader nothing was acknowledged
				_ = v.Store.Sync()                  // a failure reaches the writers
			}
		})
	}
	all.Wait()
}

// Retire stops taking hints for other nodes, because this node is about to leave.
func (m *Manager) Retire() { m.hints.Retire() }

// HandOver passes the leadership of all partitions to other replicas, before the node stops. It interrupts the calls of
// WhileLeading that have not resigned.
func (m *Manager) HandOver() {
	m.leading.Interrupt()
	m.groups.HandOverAll()
}

// AwaitHandOver waits until a draining node leads no partition that has other voters. If ctx ends first,
// or none of those voters is eligible, the error says what the node still leads and why.
func (m *Manager) AwaitHandOver(ctx context.Context, eligible func(ring.NodeID) bool) error {
	return m.groups.AwaitHandOver(ctx, eligible)
}

// LastCommands stops new and queued commands from starting, and waits for running ones. Queued
// commands are refused with ShuttingDown, so their callers ask another node. Call it before
// closing connections: a client that loses its connection retries elsewhere, and a command
// that ran here later would overwrite what it wrote there.
func (m *Manager) LastCommands() {
	m.env.Valve.EndWaits()
	m.slots.LastCommands()
}

// Close stops all transfers and vnodes; everything acknowledged stays on disk.
func (m *Manager) Close() error {
	m.env.Stop()
	m.rounds.Close()
	m.slots.Ownership.Lock() // from here on install does nothing
	defer m.slots.Ownership.Unlock()
	return errors.Join(m.slots.Close(m.hints.All()), m.handoffs.Close(), m.groups.Close(), m.env.Close())
}
