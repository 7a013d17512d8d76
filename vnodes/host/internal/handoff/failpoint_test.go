package handoff_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
)

// trap counts the passes of failpoints on all nodes of a world, and fails one of them once.
type trap struct {
	mu     sync.Mutex
	seen   map[wire.Failpoint]int
	point  wire.Failpoint
	at     int
	sprung bool
}

func (x *trap) pass(p wire.Failpoint) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.seen[p]++
	if p == x.point && x.seen[p] == x.at && !x.sprung {
		x.sprung = true
		return errors.New("a failpoint")
	}
	return nil
}

// activating reports whether a node has a slot that it cannot use in this life after x.
func (x *trap) activating() bool {
	return x.point == wire.TargetActivating || x.point == wire.TargetRenamed || x.point == wire.TargetActivated
}

func (x *trap) hasSprung() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.sprung
}

// elsewhere are the failpoints that TestEveryFailpoint does not come by. Whose hook is gone from any other is noticed.
var elsewhere = []wire.Failpoint{
	// Nothing is damaged here: see TestKillDuringRepair.
	wire.RepairNoted, wire.RepairAside, wire.RepairUnmarked, wire.RepairFilling, wire.RepairSalvaged, wire.RepairWhole, wire.RepairEnded,
	wire.SourceGivingUp, // Every session gets on: see TestStalledSessionEnds.
	// There is no raft here: see TestEveryMetadataFailpoint of package metadata.
	wire.LeaderBegin, wire.LeaderAbort, wire.FSMBegin, wire.FSMBegun, wire.FSMCommit, wire.FSMCommitted, wire.FSMAbort, wire.FSMAborted,
}

// Every step of every kind of transfer fails once, and again later: nothing
// acknowledged is lost, and the step is done in the end.
func TestEveryFailpoint(t *testing.T) {
	testenv.Slow(t)
	steps := func(p ring.Partition) []ring.Step {
		return []ring.Step{hosttest.Move(p, 0, 1, 2), hosttest.Add(p, 1, 3), hosttest.Swap(p, 0, 1, 2, 3), hosttest.Drop(p, 1, 2), hosttest.Move(p, 0, 3, 1)}
	}
	const p, records = 3, 40
	run := func(t *testing.T, x *trap) {
		w := hosttest.NewWorld(t, 3, 1, hosttest.SmallChunks, func(n *hosttest.Node) {
			n.Services = []vnodes.Service{hosttest.Service("one", 1), hosttest.Service("all", 3)}
			n.TunedBy(func(c *env.Config) { c.Failpoint = x.pass })
		})
		w.GuardOwners()
		one := w.StartTraffic("one", 1, hosttest.KeysIn(p, records))
		all := w.StartTraffic("all", 3, hosttest.KeysIn(p, records))
		w.SetFate(func(_ *hosttest.Node, s journal.Session) hosttest.Fate {
			if s.ID == "s001" {
				w.Abort(s.ID)
			}
			return hosttest.Applied
		})
		w.Begin(steps(p)[0])
		w.Until("the first session is aborted", func() bool { return len(w.State().Open) == 0 })
		for i, s := range steps(p) {
			s := w.Begin(s)
			w.Committed(s)
			if i == 0 && x.activating() {
				w.Until("the failpoint is passed", x.hasSprung)
				w.Nodes[s.To].Restart()
			}
		}
		w.Settled()
		one.End()
		all.End()
	}
	dry := &trap{seen: make(map[wire.Failpoint]int)}
	sim.Bubble(t, func(t *testing.T) { run(t, dry) })
	for _, point := range wire.Failpoints() {
		if passed := dry.seen[point] > 0; passed == slices.Contains(elsewhere, point) {
			t.Errorf("%s: passed %t", point, passed)
		}
		for _, at := range []int{1, 3} {
			x := &trap{seen: make(map[wire.Failpoint]int), point: point, at: at}
			if dry.seen[point] < at || at > 1 && x.activating() {
				continue
			}
			t.Run(fmt.Sprintf("%s %d", point, at), func(t *testing.T) {
				testenv.SlowUnderRace(t)
				t.Parallel()
				sim.Bubble(t, func(t *testing.T) { run(t, x) })
				if !x.hasSprung() && at == 1 {
					t.Error("never passed")
				}
			})
		}
	}
}
