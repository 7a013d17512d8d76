package hosttest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

// World is several Managers on simulated machines, without the rest of a node. The test takes the place of the
// metadata and the router, so it chooses each step of the ring, and the fate of each proposal and frame.
// Make it inside a sim.Bubble.
type World struct {
	T        testing.TB
	Net      *Net
	machines *sim.World

	lastEvent atomic.Int64 // see pace; in Unix nanoseconds

	Mu       sync.Mutex
	States   []*State // all that was ever committed, oldest first
	Nodes    map[ring.NodeID]*Node
	sessions int // begun so far
	onCommit func(*Node, journal.Session) Fate
}

// State is one committed state of the metadata.
type State struct {
	Ring  *ring.Ring
	Open  []journal.Session
	Ended map[string]bool // committed or not, by session id

	Watermarks [Q]watermarks
}

// watermarks is a partition's watermark, and what it was before.
type watermarks struct{ Watermark, Reap uint64 }

// Fate is what becomes of a proposal.
type Fate int

const (
	Applied    Fate = iota
	LostBefore      // nobody hears of it
	LostAfter       // it is committed, and its proposer never learns that
)

var errLost = errors.New("the answer of the leader got lost")

const Q = ring.MinPartitions

func NodeID(i int) ring.NodeID { return ring.NodeID(fmt.Sprintf("%016x", i)) }

// Subtest is t.Run in virtual time.
func Subtest(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { sim.Bubble(t, f) })
}

// NewWorld starts nodes 1 to n. Every partition's list is node 1, 2, ... up to replicas.
func NewWorld(t testing.TB, n, replicas int, change ...func(*Node)) *World {
	t.Helper()
	r := ring.New(Q, replicas, NodeID(1))
	for p := range r.Assignments {
		for i := 2; i <= replicas; i++ {
			r.Assignments[p].Replicas = append(r.Assignments[p].Replicas, ring.Replica{Node: NodeID(i)})
		}
	}
	return NewWorldOf(t, n, r, change...)
}

// NewWorldOf starts nodes 1 to n with the ring r.
func NewWorldOf(t testing.TB, n int, r *ring.Ring, change ...func(*Node)) *World {
	t.Helper()
	w := &World{T: t, Nodes: make(map[ring.NodeID]*Node)}
	w.Net = &Net{w: w, links: make(map[string]*Link)}
	w.machines = sim.NewWorld(t, testenv.Rand(t).Uint64())
	w.States = []*State{{Ring: r, Ended: make(map[string]bool)}}
	for i := 1; i <= n; i++ {
		x := &Node{Machine: w.machines.NewMachine(fmt.Sprint(i)), World: w, ID: NodeID(i), Log: &logs{}, Services: []vnodes.Service{Service("kv", 0)}}
		for _, c := range change {
			c(x)
		}
		w.Nodes[x.ID] = x
	}
	for i := 1; i <= n; i++ {
		if !w.Node(i).Absent.Load() {
			w.Node(i).Start()
		}
	}
	t.Cleanup(func() {
		for _, x := range w.Nodes {
			x.Stop()
		}
		if t.Failed() {
			w.dump()
		}
	})
	for _, x := range w.Nodes {
		if m := x.Host.Load(); m != nil {
			w.Until("each has learned what the others have noted", func() bool {
				_, newcomer := m.Env.Journal.Get(journal.NewcomerKey)
				return !newcomer
			})
		}
	}
	return w
}

func (w *World) Node(i int) *Node { return w.Nodes[NodeID(i)] }

func (w *World) State() *State {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	return w.States[len(w.States)-1]
}

func (w *World) Ring() *ring.Ring { return w.State().Ring }

// Commit makes the next state and tells everybody who listens.
func (w *World) Commit(change func(s *State) error) error {
	w.stir()
	w.Mu.Lock()
	old := w.States[len(w.States)-1]
	s := &State{Ring: old.Ring, Open: slices.Clone(old.Open), Ended: maps.Clone(old.Ended), Watermarks: old.Watermarks}
	err := change(s)
	if err == nil {
		s.Ring = s.Ring.WithEpoch(old.Ring.Epoch + 1)
		w.States = append(w.States, s)
	}
	w.Mu.Unlock()
	for _, n := range w.Nodes {
		if v := n.View.Load(); err == nil && v != nil && !v.Deaf.Load() {
			v.Learn(s)
		}
	}
	return err
}

// Begin opens a session for step.
func (w *World) Begin(step ring.Step) journal.Session {
	w.T.Helper()
	var begun journal.Session
	w.mustCommit(func(s *State) error {
		r, err := s.Ring.Begin(step)
		if err != nil {
			return err
		}
		w.sessions++
		s.Ring = r
		begun = journal.Session{ID: fmt.Sprintf("s%03d", w.sessions), Step: step, Gen: r.Gen(step.Partition)}
		s.Open = append(s.Open, begun)
		return nil
	})
	return begun
}

// End ends an open session, as done or as aborted.
func (w *World) End(id string, committed bool) error {
	return w.Commit(func(s *State) error {
		i := slices.IndexFunc(s.Open, func(o journal.Session) bool { return o.ID == id })
		if i < 0 {
			if was, ok := s.Ended[id]; ok && was == committed {
				return nil
			}
			return wire.Errorf(wire.Conflict, "session %s is not open", id)
		}
		change := s.Ring.Abort
		if committed {
			change = s.Ring.Commit
		}
		r, err := change(s.Open[i].Step)
		if err != nil {
			return err
		}
		s.Ring = r
		s.Open = slices.Delete(s.Open, i, i+1)
		s.Ended[id] = committed
		return nil
	})
}

// Abort aborts the session id: "s001" for the first one begun, and so on.
func (w *World) Abort(id string) {
	if err := w.End(id, false); err != nil {
		w.T.Error(err)
	}
}

// Forget makes the metadata remember no ended session.
func (w *World) Forget() {
	w.T.Helper()
	w.mustCommit(func(s *State) error { clear(s.Ended); return nil })
}

func (w *World) mustCommit(change func(s *State) error) {
	w.T.Helper()
	if err := w.Commit(change); err != nil {
		w.T.Fatal(err)
	}
}

// Do carries out step and waits until it is done and cleaned up after.
func (w *World) Do(step ring.Step) journal.Session {
	w.T.Helper()
	s := w.Begin(step)
	w.Committed(s)
	w.Settled()
	return s
}

func (w *World) Committed(s journal.Session) {
	w.T.Helper()
	w.Until("session "+s.ID+" committed", func() bool { return w.State().Ended[s.ID] })
}

func (w *World) SetFate(f func(*Node, journal.Session) Fate) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	w.onCommit = f
}

// stir notes that something has happened: a commit, a frame, a start or a stop.
func (w *World) stir() { w.lastEvent.Store(time.Now().UnixNano()) }

// Pace is the pause of a loop that runs beside the test. It is short just after an event, when races are likely, and
// grows while the nodes wait for a timer. It reports whether ctx goes on.
func (w *World) Pace(ctx context.Context) bool {
	quiet := time.Since(time.Unix(0, w.lastEvent.Load()))
	return system.Sleep(ctx, min(100*time.Microsecond+quiet/4, 100*time.Millisecond))
}

func (w *World) Until(what string, ok func() bool) {
	w.T.Helper()
	storagetest.Until(w.T, what, ok)
}

// Settled waits until nothing is under way, and nothing is anywhere but where the
// ring says.
func (w *World) Settled() {
	w.T.Helper()
	for began := time.Now(); w.unsettled() != ""; time.Sleep(time.Millisecond + time.Since(began)/20) {
		if time.Since(began) > 20*time.Second {
			w.T.Fatalf("not settled within 20 s: %s", w.unsettled())
		}
	}
}

// unsettled says what keeps the world from being at rest.
func (w *World) unsettled() string {
	st := w.State()
	if len(st.Open) > 0 {
		return fmt.Sprintf("session %v is open", st.Open[0])
	}
	for _, n := range w.Nodes {
		m := n.Host.Load()
		if m == nil {
			return fmt.Sprintf("node %s is down", n.ID)
		}
		if m.Slots.Ring().Epoch != st.Ring.Epoch {
			return fmt.Sprintf("node %s has epoch %d of %d", n.ID, m.Slots.Ring().Epoch, st.Ring.Epoch)
		}
		if p := m.Progress(); len(p) > 0 {
			return fmt.Sprintf("node %s drives %v: %s", n.ID, p[0].Session, p[0].Phase)
		}
		if notes, _ := m.Env.Journal.Sessions(); len(notes) > 0 {
			return fmt.Sprintf("node %s keeps the note %v", n.ID, notes[0])
		}
		if held := m.Holding(); held > 0 {
			return fmt.Sprintf("node %s holds %d hint stores", n.ID, held)
		}
		waits := len(m.Slots.Matching(func(s slot.State) bool { return s.Waits }))
		if waits > 0 {
			return fmt.Sprintf("node %s waits for the hints of %d slots", n.ID, waits)
		}
		if of := m.Env.Journal.Keys(journal.HolderPrefix); len(of) > 0 {
			return fmt.Sprintf("node %s has notes of holders for %v", n.ID, of)
		}
		if bad := n.strayFile(m, st.Ring); bad != "" {
			return bad
		}
	}
	return ""
}

func (w *World) dump() {
	st := w.State()
	for p, a := range st.Ring.Assignments {
		w.T.Logf("partition %d: gen %d rebuilt %d %v", p, a.Gen, a.Rebuilt, a.Replicas)
	}
	w.T.Logf("open %v, ended %v", st.Open, st.Ended)
	for _, n := range w.Nodes {
		w.T.Logf("log of node %s:\n%s", n.ID, n.Log)
	}
}

// OneNode is a world of one node with a service whose vnode is made by make.
func OneNode(t *testing.T, n int, make func(p ring.Partition) vnodes.Vnode) (*World, *Node) {
	t.Helper()
	w := NewWorld(t, 1, 1, func(x *Node) { x.Services = []vnodes.Service{{Name: "kv", N: n, New: make}} })
	return w, w.Node(1)
}

// Expel forces node i out of all lists; successor gets those that had only it.
func (w *World) Expel(i, successor int) {
	w.T.Helper()
	w.Node(i).Absent.Store(true)
	w.mustCommit(func(s *State) error {
		s.Ring = s.Ring.Expel(func(n ring.NodeID) bool { return n == NodeID(i) }, func(ring.Partition) ring.NodeID { return NodeID(successor) })
		return nil
	})
}

// Proposals gives proposals their fate, and tells of each.
func (w *World) Proposals(f Fate) (proposed <-chan journal.Session) {
	came := make(chan journal.Session, 100)
	w.SetFate(func(n *Node, s journal.Session) Fate {
		if f == LostAfter {
			n.View.Load().Deaf.Store(true) // nor does it hear of it otherwise
			n.View.Load().Isolated.Store(true)
		}
		came <- s
		return f
	})
	return came
}
