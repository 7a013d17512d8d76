package hosttest

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
)

// View is the metadata as one life of a node knows it.
type View struct {
	N        *Node
	process  *sim.Process
	Deaf     atomic.Bool // hears of no new state by itself
	Isolated atomic.Bool // cannot ask either
	Contact  atomic.Int64
	Gone     <-chan struct{} // closed when this life ends
	life     context.Context
	die      context.CancelFunc

	mu     sync.Mutex
	St     *State
	Notify chan struct{}
}

// Learn takes a newer state.
func (v *View) Learn(s *State) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.isDead() || s.Ring.Epoch <= v.St.Ring.Epoch {
		return
	}
	v.St = s
	close(v.Notify)
	v.Notify = make(chan struct{})
}

func (v *View) state() *State {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.St
}

func (v *View) isDead() bool { return v.life.Err() != nil }

func (v *View) Ring() *ring.Ring { return v.state().Ring }

func (v *View) Changed() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.Notify
}

func (v *View) Fetch(_ context.Context, epoch ring.Epoch, _ ring.NodeID) error {
	if v.Ring().Epoch >= epoch {
		return nil
	}
	if !v.isDead() && !v.Isolated.Load() {
		v.Learn(v.N.World.State())
	}
	if have := v.Ring().Epoch; have < epoch {
		return &wire.Error{Code: wire.Behind, Epoch: uint64(have)}
	}
	return nil
}

func (v *View) Sessions() []journal.Session { return v.state().Open }

func (v *View) Outcome(id string) (committed, known bool) {
	committed, known = v.state().Ended[id]
	return committed, known
}

func (v *View) Commit(ctx context.Context, s journal.Session) error {
	w := v.N.World
	w.Mu.Lock()
	decide := w.onCommit
	w.Mu.Unlock()
	f := Applied
	if decide != nil {
		f = decide(v.N, s)
	}
	if ctx.Err() != nil || v.isDead() || f == LostBefore {
		return errLost
	}
	err := w.End(s.ID, true)
	if f == LostAfter {
		return errLost
	}
	v.Learn(w.State())
	return err
}

func (v *View) Abort(_ context.Context, s journal.Session, _ string) error {
	return v.N.World.End(s.ID, false)
}

func (v *View) LeaderContact() time.Duration { return time.Duration(v.Contact.Load()) }

func (v *View) Others() []ring.NodeID {
	var all []ring.NodeID
	for id, n := range v.N.World.Nodes {
		if id != v.N.ID && !n.Absent.Load() {
			all = append(all, id)
		}
	}
	slices.Sort(all)
	return all
}

func (v *View) Keepers() []ring.NodeID { return v.Others() }
func (v *View) Alone() bool            { return len(v.Others()) == 0 }
func (v *View) Leaving() bool          { return v.N.Leaving.Load() }

func (v *View) Watermark(p ring.Partition) (watermark, reap uint64) {
	f := v.state().Watermarks[p]
	return f.Watermark, f.Reap
}

// Raise keeps to the rules that the real metadata has a test of.
func (v *View) Raise(_ context.Context, rises []env.WatermarkRise, asked []ring.NodeID) error {
	w := v.N.World
	for id := range w.Nodes {
		if !slices.Contains(asked, id) {
			return wire.Errorf(wire.Conflict, "%s was not asked", id)
		}
	}
	err := w.Commit(func(s *State) error {
		for _, r := range rises {
			moving := slices.ContainsFunc(s.Open, func(o journal.Session) bool { return o.Partition == r.Partition })
			if f := &s.Watermarks[r.Partition]; !moving && s.Ring.Gen(r.Partition) == r.Gen && r.Time > f.Watermark {
				*f = watermarks{Watermark: r.Time, Reap: f.Watermark}
			}
		}
		return nil
	})
	v.Learn(w.State())
	return err
}
