package slot

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// State records what keeps a slot from serving. The zero value is a healthy slot.
type State struct {
	Lost     string // why its data is not here
	Emptied  bool   // the node has restarted with memory storage, and the slot is not filled yet
	Stalled  bool   // with Emptied: it has got the records of all replicas but those that lacked the service
	Forced   bool   // it came here without data when a node was forced out, and is not filled yet
	Unproven bool   // it has lost records, and too few other replicas are known to have them; see losses in package repair
	Flawed   bool   // with a Stage: only some records of its file are damaged, and the others can be read
	Stage    Stage
	Waits    bool   // hints for it may exist
	Why      string // why they cannot arrive
}

// Stage is how far the rebuilding of a damaged slot has come.
type Stage string

// The stages, in their order. The journal has Aside and Filling.
const (
	Intact   Stage = ""
	Damaged  Stage = "found"    // the file is damaged, and the slot serves what it can
	Aside    Stage = "aside"    // the file is being quarantined
	Filling  Stage = "filled"   // a new file takes effects, and the records of the other replicas
	Salvaged Stage = "salvaged" // and it has the readable records of the old one
)

// Rebuilding reports whether the damaged file is out of use.
func (s Stage) Rebuilding() bool { return s != Intact && s != Damaged }

// Table owns this node's slots: the installed ring, each slot's state, and the open vnodes. It derives every
// gate from these. It also owns the workers of all vnodes, fallbacks included.
type Table struct {
	*env.Env

	// The host sets these before the first vnode starts.
	Logs     Logs
	Install  func()              // installs the ring in force; requests that are queued afterwards meet it or a newer one
	Dispatch func(*wire.Request) // takes a request from the start

	// Ownership is held while slots change hands: to install a ring, and to drop or
	// replace a slot's file. It is taken before any other lock.
	Ownership system.LongLock

	demotionEnds func() // nil unless HoldWhileDemoting holds; Ownership guards it

	registered []func(*Vnode) Observer // see Register

	cells [][]cell // by service and partition
	workers

	// mu guards the fields below and the setting of a cell's vnode. It is never held while
	// waiting for a worker or the network.
	mu        sync.Mutex
	installed *ring.Ring                         // of epoch 0 and without replicas before the first install
	soleIn    map[uint32]*ring.Ring              // by service: the last installed ring in which it had one replica
	states    map[service.VnodeID]State          // healthy slots have no entry
	proposals map[ring.Partition]journal.Session // handoffs from here that may be committed

	unlogged *unloggedServices
}

// cell is what requests read of a slot without a lock.
type cell struct {
	vnode     atomic.Pointer[Vnode] // nil unless it is open
	converted atomic.Uint64         // the Policy.Changed that the slot has reached
}

// NewTable returns a table in which no ring is installed.
func NewTable(e *env.Env) *Table {
	r := e.Rings.Ring()
	t := &Table{
		Env: e, cells: make([][]cell, len(e.Services)),
		workers:   workers{live: make(map[*Vnode]struct{}), shifts: make(map[*shift]struct{})},
		installed: &ring.Ring{N: r.N, Assignments: make([]ring.Assignment, r.Q())},
		unlogged:  &unloggedServices{byID: make(map[uint32]unlogged)},
		soleIn:    make(map[uint32]*ring.Ring), states: make(map[service.VnodeID]State), proposals: make(map[ring.Partition]journal.Session),
	}
	t.queries = newQueryPool(e.Ctx)
	t.undoBudget = newUndoBudget()
	for i := range t.cells {
		t.cells[i] = make([]cell, r.Q())
	}
	return t
}

// Start starts to look out for stuck workers.
func (t *Table) Start() { t.Tasks.Go(t.watch) }

// FetchTimeout limits the fetching of a ring from another node.
const FetchTimeout = 2 * time.Second

// Fetch installs a ring of epoch or newer.
func (t *Table) Fetch(ctx context.Context, epoch ring.Epoch) error {
	ctx, cancel := context.WithTimeout(ctx, t.Wait(FetchTimeout, roundtrip.Stream))
	defer cancel()
	err := t.Rings.Fetch(ctx, max(epoch, t.Journal.Epoch()), "")
	t.Install()
	if err != nil {
		return wire.Errorf(wire.Behind, "fetch ring %d: %v", epoch, err)
	}
	return nil
}

// PinRing makes sure that this node never serves by a ring older than the installed one; see Journal.PinEpoch.
func (t *Table) PinRing() error { return t.Journal.PinEpoch(t.Ring().Epoch) }

// Ring is the installed ring. Gates reflect it once the workers have run what is queued.
func (t *Table) Ring() *ring.Ring {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.installed
}

// SetRing makes r the installed ring. Ownership is held.
func (t *Table) SetRing(r *ring.Ring) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, svc := range t.Services {
		t.noteNewLogs(svc, r)
		if svc.Replicas(r) == 1 {
			t.soleIn[id] = r
		}
	}
	t.installed = r
}

// WasSole reports whether the service is getting more replicas, and this node had the only one of p. It
// is false if the slot has voted since, in the gen acted.
func (t *Table) WasSole(svc *service.Service, p ring.Partition, acted uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.soleIn[svc.ID]
	return svc.Count(t.installed).Old == 1 && before != nil && before.Place(p, t.Node) == 0 && acted <= uint64(before.Gen(p))
}

// State returns what keeps a slot from serving.
func (t *Table) State(id service.VnodeID) State {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.states[id]
}

// Update changes a slot's state atomically; change must not block. The gate of an open
// vnode follows only with RefreshGate.
func (t *Table) Update(id service.VnodeID, change func(*State)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.states[id]
	change(&s)
	if s == (State{}) {
		delete(t.states, id)
	} else {
		t.states[id] = s
	}
}

// Matching returns a copy of the unhealthy slots that keep accepts.
func (t *Table) Matching(keep func(State) bool) map[service.VnodeID]State {
	t.mu.Lock()
	defer t.mu.Unlock()
	found := maps.Clone(t.states)
	maps.DeleteFunc(found, func(_ service.VnodeID, s State) bool { return !keep(s) })
	return found
}

// Damaged reports whether the slot's file is known to be damaged, or is being rebuilt.
func (t *Table) Damaged(id service.VnodeID) bool { return t.State(id).Stage != Intact }

// Proposal is the handoff of p whose outcome this node does not know yet.
func (t *Table) Proposal(p ring.Partition) (journal.Session, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, ok := t.proposals[p]
	return s, ok
}

// Proposed returns all proposals, by partition.
func (t *Table) Proposed() map[ring.Partition]journal.Session {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.proposals)
}

// SetProposal notes that s may be committed at any moment.
func (t *Table) SetProposal(s journal.Session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.proposals[s.Partition] = s
}

// ClearProposal notes that the outcome of p's proposal is known.
func (t *Table) ClearProposal(p ring.Partition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.proposals, p)
}

// Outcome reports how s has ended. over is false while s is open, or may be as far as this
// node knows.
func (t *Table) Outcome(s *journal.Session) (committed, over bool) {
	if t.Ring().Epoch == 0 {
		return false, false // the metadata may be older than s
	}
	if slices.ContainsFunc(t.Transfers.Sessions(), func(o journal.Session) bool { return o.ID == s.ID }) {
		return false, false
	}
	if committed, known := t.Transfers.Outcome(s.ID); known {
		return committed, true
	}
	// The outcome is no longer recorded, so the ring decides: a source regains its place
	// only through a session that it knows of.
	return t.Rings.Ring().Place(s.Partition, s.From) != s.Slot, true
}

// Leftovers lists the services that have a file of p here although the ring gives the slot to
// other nodes. There are none while a handoff of p from here is undecided.
func (t *Table) Leftovers(p ring.Partition) (left []*service.Service, decided bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.installed
	if _, undecided := t.proposals[p]; undecided {
		return nil, false
	}
	for _, svc := range t.Services {
		if !svc.PlacedOn(r, p, t.Node) && t.Journal.HasFile(svc.File(p)) {
			left = append(left, svc)
		}
	}
	return left, true
}

// FetchAndRetry fetches the ring that r was planned with, then dispatches r again.
func (t *Table) FetchAndRetry(r *wire.Request) {
	started := t.Tasks.Go(func() {
		ctx, cancel := context.WithTimeout(t.Ctx, t.Wait(500*time.Millisecond, roundtrip.Call))
		defer cancel()
		err := t.Fetch(ctx, ring.Epoch(r.Epoch))
		if have := t.Ring().Gen(ring.Partition(r.Partition)); err != nil || uint64(have) < r.Gen {
			t.Fail(r, wire.Behind, "the request was planned with a ring that this node cannot fetch")
			return
		}
		t.Dispatch(r)
	})
	if !started {
		t.Fail(r, wire.ShuttingDown, "the node is stopping")
	}
}

// SetLost marks a slot as lost because of err, or as not lost if err is nil.
func (t *Table) SetLost(svc *service.Service, p ring.Partition, err error) {
	id := svc.Slot(p)
	if err == nil {
		t.Update(id, func(s *State) { s.Lost = "" })
		return
	}
	why := fmt.Sprintf("partition %d of service %s came without verified data: %v", p, svc.Name, err)
	t.Update(id, func(s *State) { s.Lost = why })
	t.Log.Error("slot came without verified data", "service", svc.Name, "partition", p, "err", err)
	if t.Disk == nil {
		return
	}
	t.Faults.Report(env.Report{Name: svc.File(p), Err: err, Still: func() bool { return t.State(id).Lost != "" }})
}
