package hosttest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// Traffic writes and reads keys, as a router would, and notes what
// must never happen: an acknowledged write that is not read afterwards.
type Traffic struct {
	w              *World
	service        string
	n              int
	Hints          bool // as a router does when a node is down: hints are kept, and a fallback stands in for a single replica
	Keys           []string
	acked          []atomic.Int64 // by key: the newest version acknowledged
	Writes         atomic.Int64
	Reads          atomic.Int64
	FallbackWrites atomic.Int64 // writes that a fallback has taken
	stop           context.CancelFunc
	running        sync.WaitGroup

	mu    sync.Mutex
	wrong []string
}

// StartTraffic begins with the first version of every key written. It makes the links slower than the disks, so
// that writes fall into every phase of a transfer.
func (w *World) StartTraffic(service string, n int, keys []string, change ...func(*Traffic)) *Traffic {
	w.T.Helper()
	tr := &Traffic{w: w, service: service, n: n, Keys: keys, acked: make([]atomic.Int64, len(keys))}
	for _, c := range change {
		c(tr)
	}
	for _, from := range w.Nodes {
		for _, to := range w.Nodes {
			w.machines.SetLink(from.Machine, to.Machine, sim.Link{Delay: 500 * time.Microsecond})
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	tr.stop = cancel
	for k := range keys {
		tr.put(ctx, k, 1)
	}
	const writers, readers = 3, 2
	for i := range writers {
		tr.running.Go(func() {
			for version := int64(2); w.Pace(ctx); version++ {
				for k := i; k < len(keys) && w.Pace(ctx); k += writers {
					tr.put(ctx, k, version)
				}
			}
		})
	}
	for i := range readers {
		tr.running.Go(func() {
			for k := i; w.Pace(ctx); k++ {
				tr.get(ctx, k%len(keys))
			}
		})
	}
	w.T.Cleanup(func() { cancel(); tr.running.Wait() })
	return tr
}

// End stops the traffic, reads everything once more and reports.
func (tr *Traffic) End() {
	tr.w.T.Helper()
	tr.Advance()
	tr.stop()
	tr.running.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for k := range tr.Keys {
		if !tr.get(ctx, k) {
			tr.fail("key %s cannot be read at the end", tr.Keys[k])
		}
	}
	for i, wrong := range tr.wrong {
		if i == 10 {
			tr.w.T.Errorf("and %d more", len(tr.wrong)-i)
			break
		}
		tr.w.T.Error(wrong)
	}
}

// Advance waits for another write and another read. A short transfer may pause all writes from its start to its end.
func (tr *Traffic) Advance() {
	tr.w.T.Helper()
	writes := tr.Writes.Load()
	reads := tr.Reads.Load()
	tr.w.Until("the traffic goes on", func() bool { return tr.Writes.Load() > writes && tr.Reads.Load() > reads })
}

func (tr *Traffic) fail(format string, args ...any) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.wrong = append(tr.wrong, fmt.Sprintf(format, args...))
}

// put writes a version until it is acknowledged or ctx ends: blind, with one id.
func (tr *Traffic) put(ctx context.Context, k int, version int64) {
	id := rand.Uint64()
	for ctx.Err() == nil {
		if tr.tryPut(k, version, id) {
			tr.acked[k].Store(version)
			tr.Writes.Add(1)
			return
		}
		tr.w.Pace(ctx)
	}
}

// tryPut coordinates a write at a random replica.
func (tr *Traffic) tryPut(k int, version int64, id uint64) bool {
	r := tr.w.Ring()
	slots := r.Replicas(PartitionOf(tr.Keys[k]), tr.n)
	me := testenv.Rand(tr.w.T).IntN(len(slots))
	if slots[me].CatchingUp {
		return false
	}
	req := Request(wire.OpCommand, r, tr.service, tr.Keys[k], fmt.Sprint("put ", version))
	req.Call.ID = id
	coordinator := tr.place(r, req, slots[me].Node)
	if coordinator == nil {
		return false
	}
	a := coordinator.Ask(req)
	if a.Code != wire.OK {
		return false
	}
	if req.For != "" {
		tr.FallbackWrites.Add(1)
	}
	got := 1
	for i, s := range slots {
		if i == me {
			continue
		}
		e := Request(wire.OpEffect, r, tr.service, tr.Keys[k], "")
		e.Effect = a.Effect
		e.Flags = wire.FlagFresh
		switch b := tr.w.Nodes[s.Node].Ask(e); b.Code {
		case wire.OK:
			got++
		case wire.Unavailable, wire.Maybe, wire.ShuttingDown:
			if tr.Hints {
				e.Flags = wire.FlagFallback
				e.For = string(s.Node)
				coordinator.Ask(e)
			}
		case wire.Superseded:
			if m := coordinator.Host.Load(); m != nil {
				stamp, _ := wire.ParseStamp(b.Body)
				m.Observe(stamp)
			}
		}
	}
	return got > len(slots)/2
}

// place is the node that takes req for the slot of node: its fallback if it is down,
// and the only one; nil if there is none.
func (tr *Traffic) place(r *ring.Ring, req *wire.Request, node ring.NodeID) *Node {
	if !tr.Hints || tr.n > 1 || tr.w.Nodes[node].Up() {
		return tr.w.Nodes[node]
	}
	up := func(id ring.NodeID) bool { return tr.w.Nodes[id].Up() }
	for _, t := range r.PreferencesOf(ring.Partition(req.Partition), 1, up).Targets {
		if t.Fallback && t.For == node {
			req.Flags = wire.FlagFallback
			req.For = string(node)
			return tr.w.Nodes[t.Node]
		}
	}
	return nil
}

// get reads a key with a quorum and checks it; false if no quorum answered before ctx ended.
func (tr *Traffic) get(ctx context.Context, k int) bool {
	before := tr.acked[k].Load()
	for ctx.Err() == nil {
		if version, ok := tr.tryGet(k); ok {
			if version < before {
				tr.fail("%s: key %s of service %s: read version %d, but %d was acknowledged before", time.Now().Format("15:04:05.000"), tr.Keys[k], tr.service, version, before)
			}
			tr.Reads.Add(1)
			return true
		}
		tr.w.Pace(ctx)
	}
	return false
}

// tryGet is the newest version that a quorum of the readable replicas has.
func (tr *Traffic) tryGet(k int) (version int64, ok bool) {
	r := tr.w.Ring()
	slots := slices.DeleteFunc(slices.Clone(r.Replicas(PartitionOf(tr.Keys[k]), tr.n)), func(x ring.Replica) bool { return x.CatchingUp })
	testenv.Rand(tr.w.T).Shuffle(len(slots), func(i, j int) { slots[i], slots[j] = slots[j], slots[i] })
	got := 0
	for _, s := range slots {
		req := Request(wire.OpRead, r, tr.service, tr.Keys[k], "")
		n := tr.place(r, req, s.Node)
		if n == nil {
			continue
		}
		a := n.Ask(req)
		if a.Code != wire.OK {
			continue
		}
		if len(a.Body) > 8 {
			v, err := strconv.ParseInt(string(a.Body[8:]), 10, 64)
			if err != nil {
				tr.fail("key %s: %v", tr.Keys[k], err)
			}
			version = max(version, v)
		}
		got++
		if got > len(slots)/2 {
			return version, true
		}
	}
	return 0, false
}

// GuardOwners checks until the test ends that no slot of a service with one replica
// is served by two nodes.
func (w *World) GuardOwners() {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for w.Pace(ctx) {
			for p := range Q {
				if err := w.twoOwners(ring.Partition(p)); err != nil {
					w.T.Error(err)
					return
				}
			}
		}
	})
	w.T.Cleanup(func() { cancel(); wg.Wait() })
}

// owning is a vnode seen serving, in one state of its gate.
type owning struct {
	n *Node
	v *slot.Vnode
	g *slot.Gate
}

// twoOwners looks at all nodes twice: what serves in both looks has served all the
// time in between.
func (w *World) twoOwners(p ring.Partition) error {
	look := func() map[owning]bool {
		all := make(map[owning]bool)
		for _, n := range w.Nodes {
			m := n.Host.Load()
			if m == nil {
				continue
			}
			for _, svc := range m.Env.Services {
				if svc.Replicas(m.Slots.Ring()) != 1 {
					continue
				}
				if v := m.Slots.Get(svc, p); v != nil {
					if g := v.Gate(); g.Phase == admission.Serving || g.Phase == admission.Sealed {
						all[owning{n, v, g}] = true
					}
				}
			}
		}
		return all
	}
	first := look()
	if len(first) < 2 {
		return nil
	}
	byService := make(map[string]owning)
	for o := range look() {
		if !first[o] {
			continue
		}
		if other, twice := byService[o.v.Service.Name]; twice && other.n != o.n && o.n.Up() && other.n.Up() {
			return fmt.Errorf("partition %d of %s is served by nodes %s (gen %d) and %s (gen %d)", p, o.v.Service.Name, o.n.ID, o.g.Gen, other.n.ID, other.g.Gen)
		}
		byService[o.v.Service.Name] = o
	}
	return nil
}
