package hints_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// joiningWorld makes a world of five in which node 2 stands in for node 1, and the
// nodes 4 and 5 are no members yet.
func joiningWorld(t *testing.T) (w *hosttest.World, key string) {
	t.Helper()
	w = hosttest.NewWorld(t, 5, 1, func(n *hosttest.Node) { n.Absent.Store(n.ID == hosttest.NodeID(4) || n.ID == hosttest.NodeID(5)) })
	key = hosttest.KeyIn(1, 0)
	w.Node(1).MustPut(key, "old")
	w.Node(1).Stop()
	insist(w.Node(2), wire.OpCommand, key, "put first", 1)
	return w, key
}

func join(w *hosttest.World, i int) {
	w.T.Helper()
	w.Node(i).Absent.Store(false)
	w.Node(i).Start()
}

// Nodes that join later copy the existing leases, and report them to the owner.
func TestNewcomersLearnLeases(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, key := joiningWorld(t)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpHolds {
				return hosttest.Sever // the holder tells nobody
			}
			return hosttest.Deliver
		})
		for _, i := range []int{4, 5} {
			join(w, i)
			w.Until("it has learned", func() bool { return !w.Node(i).Host.Load().Hints.IsNewcomer() })
		}
		w.Node(2).Crash()
		w.Node(3).Stop()
		w.Net.SetHook(nil)
		w.Node(1).Start()
		w.Until("the owner hears of it", func() bool {
			got := w.Node(1).Get(key)
			if got.Code == wire.OK {
				t.Fatalf("read %q", got.Body)
			}
			return strings.Contains(string(got.Body), string(hosttest.NodeID(2)))
		})
		w.Node(2).Start()
		w.Node(3).Start()
		w.Settled()
		w.Node(1).MustGet(key, "first")
	})
}

// A newcomer that has learned nothing yet counts for nobody: neither for an owner that
// asks nor for one that leases; nor does one that has lost its files.
func TestNewcomersDoNotCount(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, key := joiningWorld(t)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpHintsFor && !f.Answer && (f.From == hosttest.NodeID(4) || f.From == hosttest.NodeID(5)) {
				return hosttest.Sever // they cannot ask
			}
			return hosttest.Deliver
		})
		join(w, 4)
		join(w, 5)
		w.Node(2).Stop()
		w.Node(3).Stop()
		if got := asFallback(w.Node(4), wire.OpCommand, key, "put second", 1); got.Code != wire.Unavailable {
			t.Errorf("a newcomer stands in with another newcomer: %v", got)
		}
		w.Node(1).Start()
		if got := w.Node(1).Get(key); got.Code != wire.Unavailable {
			t.Errorf("the owner has asked newcomers alone: %v", got)
		}
		w.Net.SetHook(nil)
		w.Node(2).Start()
		w.Node(3).Start()
		w.Settled()
		w.Node(1).MustGet(key, "first")

		w.Node(3).Stop()
		if err := os.Remove(filepath.Join(w.Node(3).Dir(), "journal.bolt")); err != nil {
			t.Fatal(err)
		}
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpHintsFor && f.From == hosttest.NodeID(3) {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		w.Node(3).Start()
		if !w.Node(3).Host.Load().Hints.IsNewcomer() {
			t.Error("who has lost its notes does not know it")
		}
		w.Net.SetHook(nil)
		w.Until("it has them again", func() bool { return !w.Node(3).Host.Load().Hints.IsNewcomer() })
	})
}
