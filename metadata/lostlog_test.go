package metadata

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/internal/raftfiles"
	"github.com/ringcore/ringcore/metadata/ring"
)

// raftBatch is how many entries raft sends to a follower at a time.
const raftBatch = 64

// lossCase says who loses raft's log, and in what cluster.
type lossCase struct {
	size    int
	founder bool // else a later member loses it
	former  bool // a voter that was replaced while it was down returns at the interruption
	release8
}

// release8 is the part that release 8 has in a lossCase.
type release8 string

const (
	noPart        release8 = ""
	hasEmptied    release8 = "emptied by release 8"
	hasSentABatch release8 = "one batch from release 8"
	leads         release8 = "leader of release 8"
	heals         release8 = "node of release 8"
)

func (c lossCase) String() string {
	return fmt.Sprintf("%d nodes, founder %v, former voter %v, %s", c.size, c.founder, c.former, c.release8)
}

func lossCases() (all []lossCase) {
	for size := 3; size <= 5; size++ {
		for _, founder := range []bool{true, false} {
			all = append(all, lossCase{size, founder, false, noPart})
			if size > 3 {
				all = append(all, lossCase{size, founder, true, noPart})
			}
		}
	}
	for _, part := range []release8{hasEmptied, hasSentABatch, leads, heals} {
		all = append(all, lossCase{3, true, false, part}, lossCase{4, false, true, part})
	}
	return all
}

// interruption ends a healing halfway.
type interruption struct {
	ofLeader bool // else of the healing node
	cut      bool // else a power failure
}

var interruptions = []interruption{{false, false}, {true, false}, {false, true}, {true, true}}

// TestInterruptedHealing interrupts the replacement of a lost log after each message and each write. The gate tries a sample
// of those moments, and make soak NAME=healing all.
func TestInterruptedHealing(t *testing.T) {
	testenv.Long(t)
	stride := 97
	if testenv.Soaking() {
		stride = 1
	}
	random := testenv.Rand(t)
	for _, c := range lossCases() {
		first := random.IntN(stride)
		t.Run(c.String(), func(t *testing.T) {
			t.Parallel()
			s := c.prepare(t)
			try := func(i int) (reached bool) {
				how, at := interruptions[i%len(interruptions)], 1+i/len(interruptions)
				simulate(t, func(t *testing.T, c *cluster) {
					t.Cleanup(func() {
						if t.Failed() {
							t.Logf("interrupted at event %d: %+v", at, how)
						}
					})
					reached = s.try(newHealing(c), how, at)
				})
				return reached
			}
			trials := 0
			for i := first; !t.Failed() && try(i); i += stride {
				trials++
			}
			if trials == 0 && !try(first/len(interruptions)) { // between two releases, a healing may be shorter than the stride
				t.Error("the healing was never interrupted")
			}
			if testenv.Soaking() {
				t.Logf("%d trials", trials)
			}
		})
	}
}

// lossScene is a stopped cluster in which a lossCase begins.
type lossScene struct {
	lossCase
	image
	healer, returner ring.NodeID // the latter may be empty
}

func (c lossCase) prepare(t *testing.T) *lossScene {
	s := &lossScene{lossCase: c, healer: nth(0)}
	s.image = longHistory(t, c.size, func(h *healing, nodes []*node) {
		later := without(voterFlags(nodes[0].store.State()), []ring.NodeID{nth(0)})
		if !c.founder {
			s.healer = later[0]
		}
		if c.former {
			s.returner = later[1]
			h.find(s.returner).kill()
			nodes[0].await("successor", func(st *State) bool { return !slices.Contains(voterFlags(st), s.returner) })
		}
	})
	log := filepath.Join(s.dir, string(s.healer), raftDir, raftfiles.LogFile)
	switch c.release8 {
	case hasEmptied:
		shortenLog(t, log, 0)
		s.marks[s.healer] = nil
	case hasSentABatch:
		shortenLog(t, log, raftBatch)
		s.marks[s.healer] = nil
	default:
		must(t, os.Remove(log))
	}
	return s
}

// shortenLog replaces a log's file by one that has only its first entries, and their term.
func shortenLog(t *testing.T, path string, entries uint64) {
	t.Helper()
	old, err := raftboltdb.NewBoltStore(path)
	must(t, err)
	must(t, os.Remove(path))
	short, err := raftboltdb.New(raftboltdb.Options{Path: path, NoSync: true, MsgpackUseNewTimeFormat: true})
	must(t, err)
	for index := range entries {
		var entry raft.Log
		must(t, old.GetLog(index+1, &entry))
		must(t, short.StoreLog(&entry))
		must(t, short.SetUint64([]byte("CurrentTerm"), entry.Term))
	}
	must(t, old.Close())
	must(t, short.Close())
}

// try interrupts the healing at its event number at, and checks the outcome. It reports whether the healing got that far.
func (s *lossScene) try(h *healing, how interruption, at int) (reached bool) {
	h.load(s.image)
	h.connect(s.size, "")
	switch s.release8 {
	case leads:
		h.setOld(without(firstNodes(s.size), []ring.NodeID{s.healer})...)
	case heals:
		h.setOld(s.healer)
	}
	s.start(h, s.healer, s.returner)
	h.wantOneHistory()
	victim := s.healer
	if how.ofLeader {
		victim = h.leader().id
	}

	var events atomic.Int64
	h.event.Store(new(func() {
		switch {
		case events.Add(1) != int64(at):
		case how.cut:
			h.connect(s.size, victim)
		default:
			h.freeze(victim)
		}
	}))
	healer := h.start(nodeName(s.healer), nil)
	mixed, began := s.release8 == leads || s.release8 == heals, time.Now()
	h.eventually("end of the healing", func() bool {
		return events.Load() >= int64(at) || h.hasHealed(healer) || mixed && time.Since(began) > 300*time.Millisecond
	})
	h.event.Store(nil)
	reached = events.Load() >= int64(at)
	if reached && !how.cut {
		h.powerOff(victim)
	}

	if how.ofLeader && reached {
		s.start(h, victim)
		h.wantLeaderOrNoMajority(victim)
	} else {
		s.start(h)
	}
	time.Sleep(3 * time.Second) // long enough for an election
	h.connect(s.size, "")
	s.start(h)
	if mixed {
		s.upgrade(h)
	}
	h.eventually("voters", func() bool { return h.hasHealed(h.find(s.healer)) || h.hasReplaced(h.find(s.healer)) })
	h.wantOneHistory()
	return reached
}

// start starts the nodes that do not run, except some.
func (s *lossScene) start(h *healing, except ...ring.NodeID) {
	for i := range s.size {
		if id := nth(i); h.find(id) == nil && !slices.Contains(except, id) {
			h.start(nodeName(id), nil)
		}
	}
}

// upgrade checks that the log is still lost, and restarts the nodes of release 8 with this one.
func (s *lossScene) upgrade(h *healing) {
	h.wantOneHistory()
	if h.find(s.healer).store.LostLog() == nil {
		h.t.Fatal("the log was replaced between two releases")
	}
	for _, n := range h.all() {
		if h.old[n.id] {
			n.kill()
		}
	}
	h.setOld()
	s.start(h)
}

// hasReplaced reports whether n has a log again, and raft and the State agree on three voters.
func (h *healing) hasReplaced(n *node) bool {
	for _, other := range h.all() {
		if other.store.Leading() {
			voters, _, _ := other.store.raft().servers()
			return n.store.home.files.Load() != nil && len(voters) == 3 && slices.Equal(sorted(voters), voterFlags(n.store.State()))
		}
	}
	return false
}

// hasHealed is hasReplaced, after n has learnt of its removal and of the promotion that followed.
func (h *healing) hasHealed(n *node) bool {
	files := n.store.home.files.Load()
	return files != nil && h.hasReplaced(n) && n.store.raft().disk.raftDisk == raftDisk(files)
}

// wantLeaderOrNoMajority checks what status and recovery rely on, while the node gone is away: if most of the State's voters run
// and have their log, one of them is elected.
func (h *healing) wantLeaderOrNoMajority(gone ring.NodeID) {
	h.t.Helper()
	h.eventually("leader, although most voters could elect one", func() bool {
		var newest *State
		for _, n := range h.all(h.find(gone)) {
			if n.store.Leading() {
				return true
			}
			if st := n.store.State(); newest == nil || st.Epoch > newest.Epoch {
				newest = st
			}
		}
		voters := voterFlags(newest)
		unable := func(id ring.NodeID) bool { return id == gone || h.find(id).store.LostLog() != nil }
		return 2*len(slices.DeleteFunc(slices.Clone(voters), unable)) <= len(voters)
	})
}

// A member that has never voted has an empty log, which release 8 may also have emptied. It is replaced once, and is no
// fault meanwhile.
func TestUnverifiedLogIsReplacedOnce(t *testing.T) {
	testenv.Long(t)
	var idle ring.NodeID
	saved := longHistory(t, 4, func(_ *healing, nodes []*node) {
		idle = without([]ring.NodeID{nth(1), nth(2), nth(3)}, voterFlags(nodes[0].store.State()))[0]
	})
	shortenLog(t, filepath.Join(saved.dir, string(idle), raftDir, raftfiles.LogFile), 0)
	saved.marks[idle] = nil
	simulate(t, func(t *testing.T, c *cluster) {
		h, s := newHealing(c), &lossScene{lossCase: lossCase{size: 4}}
		h.load(saved)
		h.setOld(without(firstNodes(4), []ring.NodeID{idle})...)
		s.start(h)
		h.wantOneHistory()
		store := h.find(idle).store
		if err := store.LostLog(); err != nil || store.home.files.Load() != nil {
			t.Fatalf("under a leader of release 8, the node takes part in raft or reports a fault: %v", err)
		}

		h.all(h.find(idle), h.leader())[0].kill()
		h.eventually("report of the log, now that the node is needed", func() bool { return store.LostLog() != nil })
		for _, n := range h.all(h.find(idle)) {
			n.kill()
		}
		h.setOld()
		s.start(h)
		h.eventually("new log", func() bool { return store.home.files.Load() != nil })
		h.wantOneHistory()

		h.find(idle).kill()
		h.leader().lengthen(3)
		s.start(h)
		if loss := h.find(idle).store.home.loss; loss != nil {
			t.Fatalf("the new log is lost too: %v", loss)
		}
	})
}

// A member may come with a higher term than the leader's. The leader learns of that only from a request with entries, which
// must be repeated if the first has failed.
func TestFollowerWithAHigherTermIsPromoted(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		h := newHealing(c)
		n1 := c.birth("n1", 8)
		n1.lengthen(2 * raftBatch)
		n2 := c.join("n2", n1)
		n1.settled(2, 1)
		must(t, n2.store.home.files.Load().SetUint64([]byte("CurrentTerm"), n1.store.raft().CurrentTerm()+2))
		n2.kill()
		c.start("n2", nil)
		h.world.SetLink(n1.Machine, n2.Machine, sim.Link{Firewall: true})
		c.join("n3", n1)
		time.Sleep(2 * n1.store.waits.rpc) // the first request fails
		h.world.Heal()
		n1.settled(3, 3)
	})
}
