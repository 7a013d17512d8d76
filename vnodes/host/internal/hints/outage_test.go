package hints_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// outages lets nodes die and return in any order.
type outages struct {
	w    *hosttest.World
	rnd  *rand.Rand
	down map[int]bool
	all  int // times that every node was down

	history []string
}

// did notes what was done to a node.
func (o *outages) did(what string, i int) {
	o.history = append(o.history, fmt.Sprintf("%s %s %d", time.Now().Format("15:04:05.000"), what, i))
}

// start starts a node that is down.
func (o *outages) start(i int) {
	o.did("start", i)
	o.w.Node(i).Start()
	o.did("started", i)
	delete(o.down, i)
}

// step does one thing.
func (o *outages) step() {
	switch n := o.rnd.IntN(10); {
	case n == 0:
		o.restartAll()
	case len(o.down) > 0:
		down := slices.Sorted(maps.Keys(o.down))
		o.start(down[o.rnd.IntN(len(down))])
	case n < 6: // whoever holds hints goes too, and returns earlier or later
		o.lose(1 + o.rnd.IntN(len(o.w.Nodes)))
		o.rest()
		for i := range len(o.w.Nodes) {
			if m := o.w.Node(i + 1).Host.Load(); m != nil && m.Holding() > 0 {
				o.lose(i + 1)
				break
			}
		}
	default:
		o.lose(1 + o.rnd.IntN(len(o.w.Nodes)))
	}
	o.rest()
}

func (o *outages) rest() {
	system.Sleep(o.w.T.Context(), time.Duration(o.rnd.IntN(150))*time.Millisecond)
}

// lose crashes or stops a node.
func (o *outages) lose(i int) {
	if o.down[i] {
		return
	}
	o.down[i] = true
	if o.rnd.IntN(2) == 0 {
		o.did("crash", i)
		o.w.Node(i).Crash()
		return
	}
	o.did("stop", i)
	o.w.Node(i).Stop()
}

// restartAll crashes all nodes and starts them in some order.
func (o *outages) restartAll() {
	for i := 1; i <= len(o.w.Nodes); i++ {
		o.lose(i)
	}
	o.all++
	for _, i := range o.rnd.Perm(len(o.w.Nodes)) {
		o.start(i + 1)
		o.rest()
	}
}

// Nodes die and return in any order, those that hold hints and all at once among
// them, and no two clocks agree: what was acknowledged, by a fallback too, is read by
// everybody from then on.
//
// `make soak NAME=outages` runs it twenty times: some things show in few runs only.
func TestRandomOutages(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	sim.Bubble(t, func(t *testing.T) {
		rnd := testenv.Rand(t)
		const nodes = 4
		r := ring.New(hosttest.Q, 3, hosttest.NodeID(1))
		for p := range r.Assignments { // each node owns something: a fallback is the owner of the next partitions
			list := &r.Assignments[p].Replicas
			*list = nil
			for i := range 3 {
				*list = append(*list, ring.Replica{Node: hosttest.NodeID(1 + (p+i)%nodes)})
			}
		}
		w := hosttest.NewWorldOf(t, nodes, r, func(n *hosttest.Node) {
			n.Services = []vnodes.Service{hosttest.Service("one", 1), hosttest.Service("all", 3)}
			ahead := time.Duration(rnd.IntN(300)) * time.Millisecond
			n.Tune = func(c *env.Config) { c.Now = func() time.Time { return time.Now().Add(ahead) } }
		})
		var keys []string
		for p := range ring.Partition(hosttest.Q) {
			keys = append(keys, hosttest.KeysIn(p, 6)...)
		}
		hints := func(tr *hosttest.Traffic) { tr.Hints = true }
		one, all := w.StartTraffic("one", 1, keys, hints), w.StartTraffic("all", 3, keys, hints)
		o := &outages{w: w, rnd: rnd, down: make(map[int]bool)}
		t.Cleanup(func() {
			if t.Failed() {
				for _, did := range o.history {
					t.Log(did)
				}
			}
		})
		for end := time.Now().Add(4 * time.Second); time.Now().Before(end) && !t.Failed(); {
			o.step()
		}
		for _, i := range slices.Sorted(maps.Keys(o.down)) {
			o.start(i)
		}
		w.Settled()
		one.End()
		all.End()
		if one.FallbackWrites.Load() == 0 {
			t.Error("no fallback has taken a write")
		}
		t.Logf("%d times all nodes were down; %d and %d writes, %d of them by fallbacks, %d and %d reads", o.all,
			one.Writes.Load(), all.Writes.Load(), one.FallbackWrites.Load(), one.Reads.Load(), all.Reads.Load())
	})
}
