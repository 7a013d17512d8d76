package repair_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

const (
	repairP       = 3
	repairRecords = 150
)

// repairWorld has three replicas of everything, and records on all of them.
func repairWorld(t *testing.T, nodes int, change ...func(*hosttest.Node)) *hosttest.World {
	t.Helper()
	w := hosttest.NewWorld(t, nodes, 3, append([]func(*hosttest.Node){hosttest.QuickRepairs}, change...)...)
	replicate(w, repairP, repairRecords)
	return w
}

func repairValue(i int) string { return strings.Repeat(fmt.Sprintf("<value %d>", i), 8) }

// replicate writes records on all replicas.
func replicate(w *hosttest.World, p ring.Partition, count int) {
	w.T.Helper()
	r := w.Ring()
	slots := r.Replicas(p, 3)
	var wg sync.WaitGroup
	for i := range count {
		wg.Go(func() {
			a := w.Nodes[slots[0].Node].Ask(hosttest.Request(wire.OpCommand, r, "kv", hosttest.KeyIn(p, i), "put "+repairValue(i)))
			for _, s := range slots[1:] {
				e := hosttest.Request(wire.OpEffect, r, "kv", hosttest.KeyIn(p, i), "")
				e.Effect, e.Flags = a.Effect, wire.FlagFresh
				if b := w.Nodes[s.Node].Ask(e); a.Code != wire.OK || b.Code != wire.OK {
					w.T.Errorf("put %d: %v, %v", i, a, b)
				}
			}
		})
	}
	wg.Wait()
}

// healthy reads all records at the node: each is right, or refused; whole if all
// are there.
func healthy(n *hosttest.Node, p ring.Partition, count int) (whole bool) {
	n.World.T.Helper()
	whole = true
	for i := range count {
		switch a := n.Get(hosttest.KeyIn(p, i)); {
		case a.Code != wire.OK:
			whole = false
		case string(a.Body) != repairValue(i):
			n.Wrong.Do(func() { n.World.T.Errorf("node %s answers %q for key %d", n.ID, a.Body, i) })
			return true
		}
	}
	return whole
}

// heals waits until the node has rebuilt its slot and serves all of it by itself.
func heals(n *hosttest.Node, rebuilt int64) {
	n.World.T.Helper()
	n.World.Until(fmt.Sprintf("node %s is whole again", n.ID), func() bool {
		m := n.Host.Load()
		return m.FaultCounts().Rebuilt >= rebuilt && len(m.Faults()) == 0 && healthy(n, repairP, repairRecords)
	})
	if text := n.Log.String(); rebuilt > 0 && !strings.Contains(text, "slot rebuilt") {
		n.World.T.Errorf("the log of node %s says nothing of it", n.ID)
	}
	asides, err := n.Host.Load().Env.Disk.ListQuarantined()
	if len(asides) > 0 || err != nil {
		n.World.T.Errorf("node %s still has %v; %v", n.ID, asides, err)
	}
}

// startReaders read at all nodes until stopped; what is answered must be right.
func startReaders(w *hosttest.World) (stop func()) {
	var ended atomic.Bool
	var wg sync.WaitGroup
	for _, n := range w.Nodes {
		wg.Go(func() {
			for !ended.Load() {
				healthy(n, repairP, repairRecords)
				time.Sleep(time.Millisecond)
				w.Pace(w.T.Context())
			}
		})
	}
	return func() { ended.Store(true); wg.Wait() }
}

// boltPlaces are offsets in a slot's file, one of each kind.
func boltPlaces(t *testing.T, content []byte) map[string]int {
	t.Helper()
	l, _ := storagetest.ParseBolt(content)
	const header, element, countAt = 16, 16, 10
	places := map[string]int{"meta": header + 48, "other meta": l.PageSize + header + 20}
	for _, r := range l.Records {
		switch r.Key {
		case hosttest.KeyIn(repairP, 7):
			places["key"] = r.Start - 1
		case hosttest.KeyIn(repairP, 9):
			places["value"] = r.End - 10
		}
	}
	for _, page := range l.Free {
		places["free page"] = page + 100
	}
	for _, page := range l.Branches {
		places["branch child"] = page + header + element + 8
		places["branch count"] = page + countAt
	}
	for _, page := range l.Leaves {
		if binary.NativeEndian.Uint16(content[page+countAt:]) > 4 {
			places["leaf header"] = page
			places["leaf count"] = page + countAt
			places["leaf element"] = page + header + 2*element + 4
		}
	}
	if len(places) != 10 {
		t.Fatalf("only these kinds of places are in the file: %v", places)
	}
	return places
}

// flushed writes the records of a node to its files, in two steps, so that
// the two metas differ in what they lead to.
func flushed(n *hosttest.Node) []byte {
	n.World.T.Helper()
	if err := n.Host.Load().Env.Disk.Flush(); err != nil {
		n.World.T.Fatal(err)
	}
	return storagetest.ReadFile(n.World.T, n.SlotPath(repairP))
}

// A bit is flipped in a file of a node that is down, or up: nobody ever reads
// something wrong or that a record is not there, and the slot is rebuilt.
func TestFlippedBitInFileHeals(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		for _, running := range []bool{false, true} {
			w := repairWorld(t, 3)
			n := w.Node(2)
			flushed(n)
			replicate(w, repairP, repairRecords/2) // once more: pages become free
			places := boltPlaces(t, flushed(n))
			for what := range places {
				at, was := boltPlaces(t, flushed(n))[what], n.Host.Load().FaultCounts().Rebuilt
				t.Logf("%s at %d, running %v", what, at, running)
				hurts := int64(1)
				if what == "free page" {
					hurts = 0
				}
				stop := func() {}
				if running {
					if !strings.Contains(what, "count") && !strings.Contains(what, "child") {
						stop = startReaders(w) // with those a read of this copy alone may miss a record until the scrub has been there
					}
					storagetest.FlipBit(t, n.SlotPath(repairP), at)
					hosttest.ScrubNow(t, n.Host.Load().Env.Disk)
				} else {
					n.Stop()
					storagetest.FlipBit(t, n.SlotPath(repairP), at)
					was = 0
					n.Start()
					stop = startReaders(w)
				}
				heals(n, was+hurts)
				stop()
				w.Settled()
			}
		}
	})
}
