package host_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// randomWalk changes a ring at random while streams break, proposals get lost and
// nodes crash.
type randomWalk struct {
	w       *hosttest.World
	rnd     *rand.Rand
	crashes bool
	damages bool
	hurt    map[ring.Partition]bool // partitions of which a copy was damaged: one, and once
	rebuilt int64                   // slots, by nodes whose lives have ended
	begun   int
	crashed int
}

// step does one thing.
func (r *randomWalk) step() {
	switch n := r.rnd.IntN(100); {
	case n < 60:
		r.begin()
	case n < 65:
		if open := r.w.State().Open; len(open) > 0 {
			_ = r.w.End(open[r.rnd.IntN(len(open))].ID, false) // or it is committed first
		}
	case n < 70 && r.crashes:
		r.crash()
	case n < 80 && r.damages:
		r.damage()
	case n < 72 && r.crashes:
		n := r.w.Node(1 + r.rnd.IntN(len(r.w.Nodes)))
		r.rebuilt += n.Host.Load().FaultCounts().Rebuilt
		n.Restart()
	default:
		system.Sleep(r.w.T.Context(), time.Duration(r.rnd.IntN(20))*time.Millisecond)
	}
}

// begin opens a session for some partition that has none.
func (r *randomWalk) begin() {
	st := r.w.State()
	p := ring.Partition(r.rnd.IntN(hosttest.Q))
	for _, s := range st.Open {
		if s.Partition == p {
			return
		}
	}
	list := st.Ring.Assignments[p].Replicas
	other := hosttest.NodeID(1 + r.rnd.IntN(len(r.w.Nodes)))
	in := st.Ring.Place(p, other)
	i := r.rnd.IntN(len(list))
	step := ring.Step{Partition: p, Slot: i, From: list[i].Node, To: other}
	switch n := r.rnd.IntN(10); {
	case in < 0 && n < 4 && len(list) < 3:
		step.Kind, step.Slot, step.From = ring.StepAdd, len(list), ""
	case in < 0:
		step.Kind = ring.StepMove
	case in > i:
		step.Kind, step.Other = ring.StepSwap, in
	case i == len(list)-1 && i > 0:
		step.Kind, step.To = ring.StepDrop, ""
	default:
		return
	}
	r.w.Begin(step)
	r.begun++
}

// crash kills a node and starts it again with metadata that may be old.
func (r *randomWalk) crash() {
	n := r.w.Node(1 + r.rnd.IntN(len(r.w.Nodes)))
	r.rebuilt += n.Host.Load().FaultCounts().Rebuilt
	n.Crash()
	r.crashed++
	system.Sleep(r.w.T.Context(), time.Duration(r.rnd.IntN(30))*time.Millisecond)
	r.w.Mu.Lock()
	st := r.w.States[max(len(r.w.States)-1-r.rnd.IntN(6), 0)]
	r.w.Mu.Unlock()
	n.StartAt(st)
}

// damage kills a node and flips a bit in one of its files, of a partition with more
// replicas. Not twice in one partition: nobody may know of the first time yet.
func (r *randomWalk) damage() {
	now, p := r.w.Ring(), ring.Partition(r.rnd.IntN(hosttest.Q))
	list := slices.DeleteFunc(slices.Clone(now.Replicas(p, 3)), func(x ring.Replica) bool { return x.CatchingUp })
	if r.hurt[p] || len(list) < 2 {
		return
	}
	n := r.w.Nodes[list[r.rnd.IntN(len(list))].Node]
	if err := n.Host.Load().Env.Disk.Flush(); err != nil && !errors.Is(err, storage.ErrCorrupt) { // it may meet what was damaged before
		r.w.T.Error(err)
	}
	r.rebuilt += n.Host.Load().FaultCounts().Rebuilt
	n.Crash()
	path := filepath.Join(n.Dir(), "all", fmt.Sprintf("p%04d.bolt", p))
	busy := slices.ContainsFunc(r.w.State().Open, func(s journal.Session) bool { return s.Partition == p })
	if content, err := os.ReadFile(path); err == nil && !busy && r.w.Ring().Gen(p) == now.Gen(p) { // it may have moved away meanwhile
		r.hurt[p] = true
		for _, at := range usedByte(r.rnd, content) {
			storagetest.FlipBit(r.w.T, path, at)
		}
	}
	n.Start()
}

// usedByte is where a byte of a record lies in a store's file, old copies of its page
// included, or, now and then, any byte.
func usedByte(rnd *rand.Rand, content []byte) []int {
	var stored []byte
	if l, ok := storagetest.ParseBolt(content); ok && len(l.Records) > 0 {
		r := l.Records[rnd.IntN(len(l.Records))]
		stored = content[r.Start:r.End]
	}
	if len(stored) == 0 || rnd.IntN(8) == 0 {
		return []int{rnd.IntN(len(content))}
	}
	var all []int
	in := rnd.IntN(len(stored))
	for at := bytes.Index(content, stored); at >= 0; {
		all = append(all, at+in)
		next := bytes.Index(content[at+1:], stored)
		if next < 0 {
			break
		}
		at += 1 + next
	}
	return all
}

// misfortune breaks streams and loses proposals.
func (r *randomWalk) misfortune() {
	r.w.Net.SetHook(func(*hosttest.Passing) hosttest.Treatment {
		if testenv.Rand(r.w.T).IntN(150) == 0 {
			return hosttest.Sever
		}
		return hosttest.Deliver
	})
	r.w.SetFate(func(*hosttest.Node, journal.Session) hosttest.Fate {
		switch n := testenv.Rand(r.w.T).IntN(20); {
		case n < 2:
			return hosttest.LostBefore
		case n < 4:
			return hosttest.LostAfter
		}
		return hosttest.Applied
	})
}

// Whatever happens on the way: what was acknowledged is read, never something older
// and never nothing; no slot has two owners; and in the end every node has the files of
// its slots and no others. In make soak, COUNT is after how many committed transfers
// it ends, in worlds of many shapes; else each kind of storage has one walk.
func TestRandomWalk(t *testing.T) {
	testenv.Slow(t)
	kinds := []string{"disk", "memory", "damaged disk"}
	if !testenv.Soaking() {
		for _, storage := range kinds {
			hosttest.Subtest(t, storage, func(t *testing.T) { walkRandomly(t, storage, 4, 2) })
		}
		return
	}
	limit := testenv.Count(t, 10_000)
	committed := 0
	for i := 0; committed < limit && !t.Failed(); i++ {
		storage, nodes := kinds[i%len(kinds)], 3+i%4
		hosttest.Subtest(t, fmt.Sprintf("%s %d", storage, i), func(t *testing.T) { committed += walkRandomly(t, storage, nodes, 1+i%3) })
	}
	t.Logf("%d transfers committed", committed)
}

// leastCommitted are the transfers without which a walk shows nothing.
const leastCommitted = 5

// done reports whether a walk may end: after three seconds or 60 transfers, or later if hardly
// anything has moved by then, or nothing was damaged that was to be.
func (r *randomWalk) done(elapsed time.Duration) bool {
	enough := r.committed() >= leastCommitted && (!r.damages || len(r.hurt) > 0)
	return elapsed > time.Minute || (elapsed > 3*time.Second || r.committed() >= 60) && enough
}

// committed counts the transfers that were.
func (r *randomWalk) committed() (n int) {
	for _, c := range r.w.State().Ended {
		if c {
			n++
		}
	}
	return n
}

// walkRandomly walks until it is done, and returns how many transfers were committed.
func walkRandomly(t *testing.T, storage string, nodes, replicas int) (committed int) {
	seed := testenv.Rand(t).Uint64()
	t.Logf("seed %d", seed)
	w := hosttest.NewWorld(t, nodes, replicas, hosttest.QuickRepairs, func(n *hosttest.Node) {
		n.Memory = storage == "memory"
		n.Services = []vnodes.Service{hosttest.Service("one", 1), hosttest.Service("all", 3)}
	})
	w.GuardOwners()
	var keys []string
	for p := range ring.Partition(hosttest.Q) {
		keys = append(keys, hosttest.KeysIn(p, 12)...)
	}
	one, all := w.StartTraffic("one", 1, keys), w.StartTraffic("all", 3, keys)
	r := &randomWalk{w: w, rnd: rand.New(rand.NewPCG(seed, 0)), crashes: storage != "memory"}
	r.damages, r.hurt = storage == "damaged disk", make(map[ring.Partition]bool)
	r.misfortune()
	for begun := time.Now(); !r.done(time.Since(begun)) && !t.Failed(); {
		r.step()
	}
	w.Net.SetHook(nil)
	w.SetFate(nil)
	rebuilt := r.heal()
	w.Settled()
	one.End()
	all.End()
	committed = r.committed()
	t.Logf("%d sessions, %d committed, %d crashes, %d and %d writes, %d and %d reads; %d copies damaged, %d rebuilt", r.begun, committed, r.crashed,
		one.Writes.Load(), all.Writes.Load(), one.Reads.Load(), all.Reads.Load(), len(r.hurt), rebuilt)
	if r.damages && len(r.hurt) == 0 && replicas > 1 {
		t.Error("nothing was damaged")
	}
	if committed < leastCommitted {
		t.Error("hardly anything has moved")
	}
	for _, n := range w.Nodes {
		if text := n.Log.String(); strings.Contains(text, "level=ERROR") && !r.damages {
			i := strings.Index(text, "level=ERROR")
			t.Errorf("node %s: %s", n.ID, text[i:min(len(text), i+300)])
		}
	}
	r.complete()
	return committed
}

// heal waits until all damage is found and gone, and returns how many slots were rebuilt.
func (r *randomWalk) heal() (rebuilt int64) {
	if !r.damages {
		return 0
	}
	for _, n := range r.w.Nodes {
		hosttest.ScrubNow(r.w.T, n.Host.Load().Env.Disk)
	}
	r.w.Until("all damage is gone", func() bool {
		rebuilt = r.rebuilt
		for _, n := range r.w.Nodes {
			rebuilt += n.Host.Load().FaultCounts().Rebuilt
			if len(n.Host.Load().Faults()) > 0 {
				return false
			}
		}
		return true
	})
	return rebuilt
}

// complete checks that every readable replica confirms what it has.
func (r *randomWalk) complete() {
	now := r.w.Ring()
	for p := range now.Assignments {
		p := ring.Partition(p)
		for _, x := range now.Replicas(p, 3) {
			if x.CatchingUp {
				r.w.T.Errorf("partition %d is still being filled on %s", p, x.Node)
			}
			m := r.w.Nodes[x.Node].Host.Load()
			for _, name := range []string{"one", "all"} {
				svc := m.Env.Services[wire.ServiceID(name)]
				if !svc.PlacedOn(now, p, x.Node) {
					continue
				}
				r.w.Until(fmt.Sprintf("%s confirms partition %d of %s", x.Node, p, name), func() bool {
					return transfer.Confirm(r.w.T.Context(), r.w.Node(1).Host.Load().Slots, svc, now, p, x.Node) == nil
				})
			}
		}
	}
}
