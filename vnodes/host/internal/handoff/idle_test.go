package handoff_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// restartWith restarts the node with one service. The helpers of hosttest.Node use "kv".
func restartWith(n *hosttest.Node, service string) *hosttest.Host {
	n.World.T.Helper()
	n.Services = []vnodes.Service{hosttest.Service(service, 0)}
	return n.Restart()
}

func awaitLog(n *hosttest.Node, text string) {
	n.World.T.Helper()
	n.World.Until("the log says "+text, func() bool { return strings.Contains(n.Log.String(), text) })
}

// A leader that does not know of the service begins the move all the same.
func TestSourceKeepsTheSlotOfAnIdleService(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		const p = 6
		a, b := w.Node(1), w.Node(2)
		a.Fill(p, 20)
		restartWith(a, "other")
		restartWith(b, "other")
		s := w.Begin(hosttest.Move(p, 0, 1, 2))
		awaitLog(a, "service kv is not running")
		if _, err := transfer.Ask(t.Context(), b.Host.Load().Env, a.ID, wire.OpKeeps, map[string]int{"time": 1}, nil); env.AsError(err).Code != wire.Refused {
			t.Error("the GC watermarks may rise although the service's replicas cannot be compared")
		}
		for _, n := range []*hosttest.Node{a, b} {
			n.Services = append(n.Services, hosttest.Service("kv", 0))
			n.Restart()
		}
		w.Committed(s)
		b.Filled(p, 20)
	})
}

func TestTargetRefusesASessionThatLeavesOutAService(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		b := w.Node(2)
		b.Services = append(b.Services, hosttest.Service("new", 0))
		b.Restart()
		w.Begin(hosttest.Move(6, 0, 1, 2))
		awaitLog(w.Node(1), "service new is not running")
	})
}

// The target restarts without the service between READY and the commit.
func TestStagedDataOfAnIdleServiceIsKept(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, _, b := crashWorld(t)
		s, commit := proposing(w)
		w.SetFate(nil)
		b.Stop()
		close(commit)
		w.Committed(s)
		restartWith(b, "other")
		restartWith(b, "other")
		restartWith(b, "kv")
		w.Until("the slot answers", func() bool { return b.Get(hosttest.KeyIn(crashP, 0)).Code != wire.Unavailable })
		b.Filled(crashP, crashRecords)
	})
}

// declaring is the Registry of a cluster that knows a node's inventory.
type declaring struct {
	env.Registry
	inventory env.Inventory
}

func (d declaring) Declared() env.Inventory { return d.inventory }

func TestLostFilesOfAnIdleServiceAreNoticed(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		const p = 6
		a := w.Node(1)
		a.Fill(p, 5)
		inventory := restartWith(a, "other").Inventory()
		registry := restartWith(a, "other").Env.Config.Registry
		a.TunedBy(func(c *env.Config) { c.Registry = declaring{registry, inventory} })
		a.Stop()
		if err := os.RemoveAll(a.Dir()); err != nil {
			t.Fatal(err)
		}
		a.Start()
		restartWith(a, "kv")
		if got := a.Get(hosttest.KeyIn(p, 0)); got.Code == wire.OK || got.Code == wire.NotFound {
			t.Errorf("a slot whose file is lost answers %v", got)
		}
	})
}

// Older versions moved a slot without the services that they did not run.
func TestRecordsThatAMoveLeftBehindAreHandedOver(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		const p = 6
		a, b := w.Node(1), w.Node(2)
		a.Fill(p, 20)
		watermark := a.Host.Load().Env.Clock.Latest() + 1
		a.Stop()
		b.Stop()
		if err := w.End(w.Begin(hosttest.Move(p, 0, 1, 2)).ID, true); err != nil {
			t.Fatal(err)
		}
		b.TunedBy(func(c *env.Config) { c.GCWatermarks = risenWatermarks{c.GCWatermarks, watermark} })
		b.Start()
		a.Start()
		w.Settled()
		b.Filled(p, 20)
	})
}

// Unlike the file of a slot that the fall gives up, this one may be the only copy.
func TestRecordsThatAMoveLeftBehindAreHandedOverWhileReplicasFall(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 2)
		const p = 6
		a, successor := w.Node(1), w.Node(3)
		a.Fill(p, 20)
		a.Stop()
		successor.Stop()
		moved := w.End(w.Begin(hosttest.Move(p, 0, 1, 3)).ID, true)
		lowered := w.Commit(func(s *hosttest.State) error {
			s.Ring = s.Ring.Fence(false)
			s.Ring.Policy.Services = map[string]ring.Count{"kv": {N: 1, Old: 2}}
			return nil
		})
		if err := errors.Join(moved, lowered); err != nil {
			t.Fatal(err)
		}
		successor.Start()
		a.Start()
		w.Until("the old owner has cleaned up", func() bool { return len(a.Host.Load().Env.Journal.Files()) == 0 })
		successor.Filled(p, 20)
	})
}

// risenWatermarks are the same for all partitions.
type risenWatermarks struct {
	env.GCWatermarks
	time uint64
}

func (r risenWatermarks) Watermark(ring.Partition) (watermark, reap uint64) { return r.time, 0 }
