package repair_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

// Damage of the log, and files that are gone, are noticed when a node starts, and
// all slots that they touch are rebuilt.
func TestDamagedStartHeals(t *testing.T) {
	testenv.Long(t)
	for what, damage := range map[string]func(t *testing.T, dir string){
		"a file is gone": func(t *testing.T, dir string) {
			if err := os.Remove(filepath.Join(dir, "kv", fmt.Sprintf("p%04d.bolt", repairP))); err != nil {
				t.Fatal(err)
			}
		},
		"all files are gone": func(t *testing.T, dir string) {
			if err := os.RemoveAll(filepath.Join(dir, "kv")); err != nil {
				t.Fatal(err)
			}
		},
		"everything is gone": func(t *testing.T, dir string) {
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
		},
		"the log is gone": func(t *testing.T, dir string) {
			if err := os.RemoveAll(filepath.Join(dir, "log")); err != nil {
				t.Fatal(err)
			}
		},
		"head of an entry":    flipInLog(storagetest.LogEntryHead - 2),
		"payload of an entry": flipInLog(storagetest.LogEntryHead + 5),
		"foot of an entry":    flipInLog(-3),
		"segment's header":    flipInLog(-1 << 20),
	} {
		hosttest.Subtest(t, what, func(t *testing.T) {
			w := repairWorld(t, 3)
			n := w.Node(2)
			for range 5 { // damage of the last write cannot be told from a torn one
				replicate(w, repairP, 1)
			}
			n.Crash() // all is in the log
			damage(t, n.Dir())
			n.Start()
			stop := startReaders(w)
			heals(n, rebuiltBy(what))
			stop()
			w.Settled()
			n.Restart()
			if Faults := n.Host.Load().Faults(); len(Faults) > 0 || !healthy(n, repairP, repairRecords) {
				t.Errorf("after one more start: %+v", Faults)
			}
		})
	}
}

// rebuiltBy is how many slots must be rebuilt: the header of a segment is there twice.
func rebuiltBy(what string) int64 {
	if what == "segment's header" {
		return 0
	}
	return 1
}

// flipInLog flips a bit of an entry in the middle of the log: at an offset from its
// head, or, if that is negative, from its end.
func flipInLog(at int) func(t *testing.T, dir string) {
	return func(t *testing.T, dir string) {
		segments, err := filepath.Glob(filepath.Join(dir, "log", "*.segment"))
		if err != nil || len(segments) == 0 {
			t.Fatal(segments, err)
		}
		if at < -1000 {
			storagetest.FlipBit(t, segments[0], 20)
			return
		}
		off, end := storagetest.LogEntry(t, storagetest.ReadFile(t, segments[0]), repairRecords/2)
		if at < 0 {
			off = end
		}
		storagetest.FlipBit(t, segments[0], off+at)
	}
}

// With one replica there is nobody to rebuild from: the damaged key is refused with
// its place, and everything else serves on.
func TestOneReplicaIsDamaged(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1, hosttest.QuickRepairs)
		n := w.Node(1)
		for i := range repairRecords {
			n.MustPut(hosttest.KeyIn(repairP, i), repairValue(i))
		}
		n.MustPut(hosttest.KeyIn(repairP+1, 0), "beside")
		places := boltPlaces(t, flushed(n))
		storagetest.FlipBit(t, n.SlotPath(repairP), places["value"])
		hosttest.ScrubNow(t, n.Host.Load().Env.Disk)
		w.Until("it is known", func() bool { return len(n.Host.Load().Faults()) == 1 })
		f := n.Host.Load().Faults()[0]
		if f.State != env.FaultCorrupt || f.File != "kv/p0003.bolt" || !strings.Contains(f.Reason, hosttest.KeyIn(repairP, 9)) {
			t.Errorf("%+v", f)
		}
		for i := range repairRecords {
			if i == 9 {
				if a := n.Get(hosttest.KeyIn(repairP, i)); a.Code != wire.Corrupt || !strings.Contains(a.String(), "kv/p0003.bolt") {
					t.Errorf("%v", a)
				}
				continue
			}
			n.MustGet(hosttest.KeyIn(repairP, i), repairValue(i))
		}
		n.MustGet(hosttest.KeyIn(repairP+1, 0), "beside")
		m := n.Host.Load()
		w.Until("it is counted", func() bool { return m.FaultCounts().Found == 1 }) // it is listed as soon as it is reported
		if c := m.FaultCounts(); c.Rebuilding+c.Quarantined+c.Rebuilt > 0 {
			t.Errorf("%+v", c)
		}
		m.Slots.Ownership.Lock()
		err := m.Slots.Drop(m.Env.Services[wire.ServiceID("kv")], repairP)
		m.Slots.Ownership.Unlock()
		if Faults := m.Faults(); err != nil || len(Faults) > 0 {
			t.Errorf("the file is gone: %+v, %v", Faults, err)
		}
	})
}

// Hints that cannot be read any more stay where they are, and nobody says that they
// were delivered: with one replica the owner says that it lacks something.
func TestDamagedHints(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1, hosttest.QuickRepairs)
		a, b := w.Node(1), w.Node(2)
		a.MustPut(hosttest.KeyIn(repairP, 0), "older")
		a.Stop()
		for i := range repairRecords {
			b.MustHint(hosttest.KeyIn(repairP, i), repairValue(i), 1)
		}
		if err := b.Host.Load().Env.Disk.Flush(); err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(b.Dir(), "kv", "hints", fmt.Sprintf("p%04d.%s.bolt", repairP, a.ID))
		places := boltPlaces(t, storagetest.ReadFile(t, path))
		storagetest.FlipBit(t, path, places["value"])
		hosttest.ScrubNow(t, b.Host.Load().Env.Disk)
		w.Until("it is known", func() bool { return len(b.Host.Load().Faults()) == 1 })
		a.Start()
		w.Until("the owner says so", func() bool {
			got := a.Get(hosttest.KeyIn(repairP, 0))
			if got.Code == wire.OK {
				t.Fatalf("answered: %v", got)
			}
			return got.Code == wire.Unavailable && strings.Contains(got.String(), string(b.ID))
		})
		if held := b.Host.Load().Holding(); held != 1 {
			t.Errorf("%d hint stores are kept", held)
		}
		if _, err := os.Stat(path); err != nil {
			t.Error(err)
		}
		if f := b.Host.Load().Faults()[0]; f.For != a.ID || f.State != env.FaultCorrupt {
			t.Errorf("%+v", f)
		}
		a.MustGet(hosttest.KeyIn(repairP+1, 0), "")
	})
}
