package repair_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/tail"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// In these tests node 3 is filled from nodes 1 and 2, and copies node 1.

const fillRecords = 300

// threeReplicas has a ring of two replicas add the third.
func threeReplicas(n *hosttest.Node) { n.Services = []vnodes.Service{hosttest.Service("kv", 3)} }

func addWorld(t *testing.T, change ...func(*hosttest.Node)) *hosttest.World {
	return hosttest.NewWorld(t, 3, 2, append([]func(*hosttest.Node){hosttest.QuickRepairs, threeReplicas}, change...)...)
}

func add(w *hosttest.World) { w.Do(hosttest.Add(repairP, 2, 3)) }

// seedSources gives the nodes equal records, and node 2 some more. It returns all that node 3 must get.
func seedSources(w *hosttest.World, nodes ...int) storage.Digest {
	var common []storage.Write
	for i := range fillRecords {
		common = append(common, old(hosttest.KeyIn(repairP, i), 1, repairValue(i)))
	}
	for _, i := range nodes {
		awaitServing(w.Node(i))
		seed(w.Node(i), repairP, common...)
	}
	seed(w.Node(2), repairP,
		old(hosttest.KeyIn(repairP, 1), 2, "newer"), old(hosttest.KeyIn(repairP, 2), 2, ""),
		old(hosttest.KeyIn(repairP, 1000), 2, "only here"), old(hosttest.KeyIn(repairP, 1001), 2, ""))
	return w.Node(2).StoreOf(repairP).Digest()
}

func awaitServing(n *hosttest.Node) {
	n.World.T.Helper()
	n.World.Until("the slot serves", func() bool { return n.Get(hosttest.KeyIn(repairP, 0)).Code == wire.OK })
}

func wantFilled(n *hosttest.Node, want storage.Digest) {
	n.World.T.Helper()
	awaitServing(n)
	if got := n.StoreOf(repairP).Digest(); got != want {
		n.World.T.Errorf("node %s has %+v, want %+v", n.ID, got, want)
	}
	n.World.Settled()
}

// pulledChunks counts the chunks of records that each node sends for fills.
func pulledChunks(w *hosttest.World) (of func(node int) int) {
	var mu sync.Mutex
	chunks := make(map[ring.NodeID]int)
	w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
		mu.Lock()
		defer mu.Unlock()
		if f.Opened == wire.OpPull && f.Kind == wire.KindChunk && f.Flags&wire.FlagLast == 0 {
			chunks[f.To]++
		}
		return hosttest.Deliver
	})
	return func(node int) int {
		mu.Lock()
		defer mu.Unlock()
		return chunks[hosttest.NodeID(node)]
	}
}

// Whatever the reason for a fill, one replica sends its records, and the other only what the first lacks. That
// includes the tombstone of a key that the first has never had, which no hash tree shows.
func TestFillCopiesOneReplica(t *testing.T) {
	testenv.Long(t)
	for name, kind := range map[string]struct {
		world  func(*testing.T) *hosttest.World
		had    []int
		begins func(*hosttest.World)
	}{
		"added":           {func(t *testing.T) *hosttest.World { return addWorld(t) }, []int{1, 2}, add},
		"added in memory": {func(t *testing.T) *hosttest.World { return addWorld(t, hosttest.InMemory) }, []int{1, 2}, add},
		"emptied": {
			func(t *testing.T) *hosttest.World {
				return hosttest.NewWorld(t, 3, 3, hosttest.QuickRepairs, hosttest.InMemory)
			},
			[]int{1, 2, 3},
			func(w *hosttest.World) { w.Node(3).Restart() },
		},
		"rebuilt": {
			func(t *testing.T) *hosttest.World { return hosttest.NewWorld(t, 3, 3, hosttest.QuickRepairs) },
			[]int{1, 2, 3},
			func(w *hosttest.World) {
				w.Node(3).Stop()
				if err := os.Remove(w.Node(3).SlotPath(repairP)); err != nil {
					w.T.Fatal(err)
				}
				w.Node(3).Start()
			},
		},
		"forced": {
			func(t *testing.T) *hosttest.World {
				r := ring.New(hosttest.Q, 4, hosttest.NodeID(4))
				for p := range r.Assignments {
					for i := range 3 {
						r.Assignments[p].Replicas = append(r.Assignments[p].Replicas, ring.Replica{Node: hosttest.NodeID(i + 1)})
					}
				}
				return hosttest.NewWorldOf(t, 4, r, hosttest.QuickRepairs, threeReplicas)
			},
			[]int{1, 2},
			func(w *hosttest.World) { w.Expel(4, 1) },
		},
	} {
		hosttest.Subtest(t, name, func(t *testing.T) {
			w := kind.world(t)
			want, chunks := seedSources(w, kind.had...), pulledChunks(w)
			kind.begins(w)
			wantFilled(w.Node(3), want)
			if chunks(1) < fillRecords/10 || chunks(1) > fillRecords/6 || chunks(2) != 1 {
				t.Errorf("the replicas have sent %d and %d chunks", chunks(1), chunks(2))
			}
		})
	}
}

// A slot that has most records already, as after a restart between the steps, gets no second copy.
func TestFillContinuesAfterItsCopy(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := addWorld(t)
		want, n := seedSources(w, 1, 2), w.Node(3)
		w.Node(2).Stop()
		s := w.Begin(hosttest.Add(repairP, 2, 3))
		w.Until("the copy is installed", func() bool {
			v := hosttest.VnodeOf(n.Host.Load(), repairP)
			return v != nil && v.Store.Digest().Records == fillRecords
		})
		n.MustRefuse(hosttest.KeyIn(repairP, 0), wire.NotReadable) // the replica that is down may have more
		n.Crash()
		chunks := pulledChunks(w)
		n.Start()
		w.Node(2).Start()
		w.Committed(s)
		wantFilled(n, want)
		if chunks(1) > 1 || chunks(2) != 1 {
			t.Errorf("the replicas have sent %d and %d chunks", chunks(1), chunks(2))
		}
	})
}

// If the replica that is copied hangs, the next one is copied as soon as that is known.
func TestFillLeavesAHungReplica(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var hung atomic.Bool
		w := addWorld(t, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) {
				c.Up = func(id ring.NodeID) bool { return id != hosttest.NodeID(1) || !hung.Load() }
			})
		})
		want, n := seedSources(w, 1, 2), w.Node(3)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpPull && f.To == hosttest.NodeID(1) && f.N > 5 {
				hung.Store(true)
				return hosttest.Lose
			}
			return hosttest.Deliver
		})
		w.Begin(hosttest.Add(repairP, 2, 3))
		time.Sleep(time.Second)
		if got := n.StoreOf(repairP).Digest(); got != want || n.Phase(repairP) != admission.Catching {
			t.Errorf("the slot has %+v in phase %v, want %+v", got, n.Phase(repairP), want)
		}
		w.Net.SetHook(nil)
		hung.Store(false)
		wantFilled(n, want)
	})
}

// Large partitions come from a node one at a time. Those that wait are not stuck, small ones pass, and a hung copy
// holds the others back only until it is aborted.
func TestLargeCopiesQueue(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		const hangs, waits, small = 0, 3, 6
		var hung atomic.Bool
		w := addWorld(t, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) {
				c.Failpoint = func(p wire.Failpoint) error {
					if p == wire.PullChunk && !hung.Swap(true) {
						<-t.Context().Done()
					}
					return nil
				}
			})
		})
		for _, i := range []int{1, 2} {
			for p, size := range map[ring.Partition]int{hangs: transfer.LargeBytes / 4, waits: transfer.LargeBytes / 4, small: 1} {
				w.Until("the slot serves", func() bool { return w.Node(i).Get(hosttest.KeyIn(p, 0)).Code == wire.OK })
				for k := range 5 {
					seed(w.Node(i), p, old(hosttest.KeyIn(p, k), 1, strings.Repeat("x", size)))
				}
			}
		}
		first := w.Begin(hosttest.Add(hangs, 2, 3))
		w.Until("the first copy hangs", hung.Load)
		second := w.Begin(hosttest.Add(waits, 2, 3))
		w.Committed(w.Begin(hosttest.Add(small, 2, 3)))
		w.Until("the second is queued, and not stuck", func() bool {
			return slices.ContainsFunc(w.Node(3).Host.Load().Progress(), func(p transfer.Progress) bool {
				return p.Session == second && p.Queued() && p.Still == 0
			})
		})
		w.Abort(first.ID)
		w.Committed(second)
		if got, want := w.Node(3).StoreOf(waits).Digest(), w.Node(1).StoreOf(waits).Digest(); got != want {
			t.Errorf("the copy has %+v, want %+v", got, want)
		}
	})
}

// letters merges values as sets of letters.
type letters struct{ hosttest.Vnode }

func (*letters) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	merged := have.Newer(incoming)
	merged.Value = slices.Compact(slices.Sorted(slices.Values(slices.Concat(have.Value, incoming.Value))))
	return merged
}

func mergesLetters(n *hosttest.Node) {
	n.Services[0].New = func(ring.Partition) vnodes.Vnode { return new(letters) }
}

// At each call of the file system for its copy, the slot is sent an effect; at one it then loses power. All that it has
// acknowledged is merged with the copy's record, although no other replica has it.
func TestKillAtEachStepOfACopy(t *testing.T) {
	testenv.Long(t)
	for killAt, killed := 1, true; killed; killAt++ {
		hosttest.Subtest(t, fmt.Sprint(killAt), func(t *testing.T) {
			files, key := new(storagetest.FaultFS), hosttest.KeyIn(repairP, 0)
			w := addWorld(t, mergesLetters)
			n := w.Node(3)
			n.TunedBy(func(c *env.Config) { files.FS, c.Files = c.Files, files })
			n.Restart()
			for _, i := range []int{1, 2} {
				seed(w.Node(i), repairP, old(key, 1, "A"), old(hosttest.KeyIn(repairP, 1), 1, "B"))
			}
			var steps atomic.Int32
			var effects sync.WaitGroup
			acknowledged := make(chan string, 26)
			files.Set(func(_, path string) error {
				// The first effect creates the slot's own file. That is no step.
				if !strings.Contains(path, ".staging") && (len(acknowledged) == 0 || !strings.Contains(path, "/kv")) {
					return nil
				}
				step := steps.Add(1)
				effects.Go(func() { // it waits while the files change places
					if letter := string('a' + step); n.Effect(key, old(key, 2, letter).Record, 0).Code == wire.OK {
						acknowledged <- letter
					}
				})
				if time.Sleep(100 * time.Millisecond); int(step) < killAt {
					return nil
				}
				<-n.View.Load().Gone
				time.Sleep(time.Millisecond)
				return errKilled
			})
			s := w.Begin(hosttest.Add(repairP, 2, 3))
			time.Sleep(3 * time.Second)
			files.Set(nil)
			if killed = int(steps.Load()) >= killAt; !killed && killAt <= 7 {
				t.Errorf("a copy has only %d steps", steps.Load())
			}
			n.Crash()
			effects.Wait()
			n.Start()
			w.Committed(s)
			w.Settled()
			n.MustGet(hosttest.KeyIn(repairP, 1), "B")
			acknowledged <- "A"
			for got := string(n.Get(key).Body); len(acknowledged) > 0; {
				if letter := <-acknowledged; !strings.Contains(got, letter) {
					t.Errorf("the record is %q, without %q", got, letter)
				}
			}
		})
	}
}

// watchedLetters tells of each merge, before it is made.
type watchedLetters struct {
	letters
	merging func(have string)
}

func (w *watchedLetters) Merge(key []byte, have, incoming vnodes.Record) vnodes.Record {
	w.merging(string(have.Value))
	return w.letters.Merge(key, have, incoming)
}

// An effect that comes while the slot's own records are being merged into the copy is kept too.
func TestEffectWhileACopyIsInstalled(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		key := hosttest.KeyIn(repairP, 0)
		var w *hosttest.World
		effect := func(letter string) {
			if a := w.Node(3).Effect(key, old(key, 2, letter).Record, 0); a.Code != wire.OK {
				t.Errorf("effect %s: %v", letter, a)
			}
		}
		early, late := sync.OnceFunc(func() { effect("b") }), sync.OnceFunc(func() { effect("c") })
		w = addWorld(t, func(n *hosttest.Node) {
			n.Services[0].New = func(ring.Partition) vnodes.Vnode {
				return &watchedLetters{merging: func(have string) {
					if have == "A" { // the copy's record
						late()
					}
				}}
			}
			n.TunedBy(func(c *env.Config) {
				c.Failpoint = func(p wire.Failpoint) error {
					if p == wire.FillStored {
						early()
					}
					return nil
				}
			})
		})
		seed(w.Node(1), repairP, old(key, 1, "A"))
		add(w)
		w.Node(3).MustGet(key, "Abc")
	})
}

// Damage in the replica that is copied does not travel, and hides no record, whether that replica notices it or not.
func TestFillFromDamagedReplica(t *testing.T) {
	testenv.Long(t)
	for _, what := range []string{"value", "key", "leaf count", "leaf element", "branch child", "branch count"} {
		hosttest.Subtest(t, what, func(t *testing.T) {
			w := addWorld(t)
			seedSources(w, 1, 2)
			flushed(w.Node(1))
			want := seedSources(w, 1, 2)
			storagetest.FlipBit(t, w.Node(1).SlotPath(repairP), boltPlaces(t, flushed(w.Node(1)))[what])
			add(w)
			wantFilled(w.Node(3), want)
		})
	}
}

// olderSources removes from requests for records what older nodes do not know.
type olderSources struct {
	env.Dialer
	env.Stream
}

func (o olderSources) Dial(ctx context.Context, node ring.NodeID) (_ env.Stream, err error) {
	o.Stream, err = o.Dialer.Dial(ctx, node)
	return o, err
}

func (o olderSources) WriteFrame(h *wire.Header, body []byte) error {
	var open map[string]any
	if h.Op == wire.OpPull && json.Unmarshal(body, &open) == nil {
		maps.DeleteFunc(open, func(field string, _ any) bool { return field != "services" && field != "partial" })
		body, _ = json.Marshal(open)
	}
	return o.Stream.WriteFrame(h, body)
}

// Older nodes answer every request with all their records. They are asked once.
func TestFillFromOlderNodes(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := addWorld(t, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) { c.Dialer = olderSources{Dialer: c.Dialer} })
		})
		want, chunks := seedSources(w, 1, 2), pulledChunks(w)
		add(w)
		wantFilled(w.Node(3), want)
		if chunks(1) > fillRecords/6 || chunks(2) > fillRecords/6 || chunks(2) < chunks(1) {
			t.Errorf("the replicas have sent %d and %d chunks", chunks(1), chunks(2))
		}
	})
}

// An older node asks for several services at once, and gets all their records.
func TestOlderNodeFillsFromHere(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := addWorld(t, func(n *hosttest.Node) { n.Services = append(n.Services, hosttest.Service("other", 3)) })
		want := seedSources(w, 1, 2)
		if a := w.Node(2).Ask(hosttest.Request(wire.OpCommand, w.Ring(), "other", hosttest.KeyIn(repairP, 0), "put x")); a.Code != wire.OK {
			t.Fatal(a)
		}
		p, err := transfer.Dial(t.Context(), w.Node(3).Host.Load().Env, hosttest.NodeID(2), wire.OpPull, repairP, w.Ring().Gen(repairP))
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		if err := p.Tell(0, []byte(`{"services":["kv","other"]}`)); err != nil {
			t.Fatal(err)
		}
		got := make(map[uint32]int64)
		end, err := p.Receive(func(f *wire.Frame, writes []storage.Write) error { got[f.Service] += int64(len(writes)); return nil })
		if err != nil || got[wire.ServiceID("kv")] != want.Records || got[wire.ServiceID("other")] != 1 ||
			string(end) != fmt.Sprintf(`{"records":{"kv":%d,"other":1}}`, want.Records) {
			t.Errorf("%v, then %s, %v", got, end, err)
		}
	})
}

// lapsing lets the records expire that say so.
type lapsing struct{ hosttest.Vnode }

func (*lapsing) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	if have.Stamp == incoming.Stamp && incoming.Deleted() {
		return incoming
	}
	return have.Newer(incoming)
}

func (*lapsing) Expires(r vnodes.Record) (at time.Time) {
	_ = at.UnmarshalText(r.Value) // other values never expire
	return at
}

func (*lapsing) Expire(r vnodes.Record, _ time.Time) vnodes.Record {
	return vnodes.Record{Stamp: r.Stamp, Flags: vnodes.FlagTombstone}
}

// The records of a copy do not pass the vnode's worker. Still its tails see them, and they expire, also if the slot
// was surveyed while it waited for them.
func TestCopiedRecordsAreNoticed(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := addWorld(t, func(n *hosttest.Node) {
			n.Services[0].New = func(ring.Partition) vnodes.Vnode { return new(lapsing) }
			n.TunedBy(func(c *env.Config) { c.SweepEvery = time.Second })
		})
		key, n := hosttest.KeyIn(repairP, 0), w.Node(3)
		seed(w.Node(1), repairP, old(key, 1, time.Now().Add(10*time.Second).Format(time.RFC3339)))
		w.Node(1).Stop()
		s := w.Begin(hosttest.Add(repairP, 2, 3))
		time.Sleep(3 * time.Second)
		changes := tail.Start(hosttest.VnodeOf(n.Host.Load(), repairP))
		w.Node(1).Start()
		w.Committed(s)
		if _, ok := changes.Take()[key]; !ok || n.Tombstones(repairP) != 0 {
			t.Errorf("the key is in the tail: %t; %d tombstones", ok, n.Tombstones(repairP))
		}
		time.Sleep(10 * time.Second)
		if n.Tombstones(repairP) != 1 {
			t.Error("the record has not expired")
		}
	})
}

// A slot that the ring takes away needs no records. The node would never be ready if it went on waiting for them.
func TestFillEndsWhenAnEmptiedSlotIsTakenAway(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 3, hosttest.QuickRepairs, hosttest.InMemory)
		seedSources(w, 1, 2, 3)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpPull {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		h := w.Node(3).Restart()
		w.Until("all slots wait for records", func() bool { return h.CatchingUp() == hosttest.Q })

		if err := w.Commit(func(s *hosttest.State) error {
			fewer := *s.Ring
			fewer.N = 1
			s.Ring = &fewer
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		w.Until("no slot waits for records", func() bool { return h.CatchingUp() == 0 && h.Recovering() == 0 })
	})
}
