package metadata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// within is how soon a follower has caught up when its disk is back.
const within = 5 * time.Second

// TestFollowerWithoutDisk: a follower's disk hangs, or has no room, for five seconds. The others go
// on; it has caught up soon after. Then each of the three can be closed, and the other two go on.
func TestFollowerWithoutDisk(t *testing.T) {
	testenv.Long(t)
	rounds := testenv.Rounds(t, 3)
	for name, fault := range map[string]func(*sim.Disk){"hangs": hang, "full": fill} {
		for round := range rounds {
			t.Run(fmt.Sprint(name, round), func(t *testing.T) {
				simulate(t, func(t *testing.T, c *cluster) { withoutDisk(t, c, round, fault) })
			})
		}
	}
}

func hang(d *sim.Disk) { d.Hung = true }
func fill(d *sim.Disk) { d.Free = 0 }

// keepVoters is a tune that lets no silent voter be replaced.
func keepVoters(cfg *Config) { cfg.VoterPatience = -1 }

func withoutDisk(t *testing.T, c *cluster, round int, fault func(*sim.Disk)) {
	c.tune = keepVoters
	c.grow(8, 3)
	leader := c.leader()
	others := c.all(leader)
	follower, other := others[0], others[1]

	follower.SetDisk(fault)
	for began := time.Now(); time.Since(began) < 5*time.Second; time.Sleep(100 * time.Millisecond) {
		leader.propose(Down(other.id), Up(other.id))
	}
	committed := leader.store.raft().CommitIndex()
	if follower.store.raft().LastIndex() >= committed {
		t.Fatal("the follower has written its log in spite of the fault")
	}
	follower.HealDisk()
	healed := time.Now()
	c.eventually("follower with the whole log", func() bool { return follower.store.raft().AppliedIndex() >= committed })
	if took := time.Since(healed); took > within {
		t.Errorf("it has caught up after %v", took)
	}

	victim := []*node{leader, other, follower}[round%3]
	victim.kill()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	for _, n := range c.all() {
		if err := n.store.Propose(ctx, Down(victim.id)); err != nil {
			t.Errorf("one of three is closed: %v", err)
		}
	}
}

// TestVotersThatWereNotWritten: a leader that could not write down who votes does not go by it.
func TestVotersThatWereNotWritten(t *testing.T) {
	testenv.Long(t)
	for name, fault := range map[string]error{"full": noRoom(syscall.ENOSPC), "broken": syscall.EIO} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *cluster) {
				var failed atomic.Bool
				c.tune = func(cfg *Config) {
					keepVoters(cfg)
					tapEntries(cfg, func(_ raftDisk, logs []*raft.Log) error {
						if slices.ContainsFunc(logs, func(l *raft.Log) bool { return votersIn(l) == 3 }) && !failed.Swap(true) {
							return fault
						}
						return nil
					})
				}
				n1 := c.birth("n1", 8)
				n2 := c.join("n2", n1)
				n3 := c.join("n3", n2)
				n3.settled(3, 3)
				for _, n := range []*node{n2, n3} {
					c.eventually("three voters in its raft", func() bool { v, _, err := n.store.raft().servers(); return err == nil && len(v) == 3 })
				}
				n1.kill()
				if err := n3.store.Propose(t.Context(), Down(n1.id)); err != nil {
					t.Errorf("one of three voters is gone: %v", err)
				}
				if !failed.Load() {
					t.Error("nothing has failed")
				}
			})
		})
	}
}

// tappedDisk asks tap before it stores entries.
type tappedDisk struct {
	raftDisk
	tap func(raftDisk, []*raft.Log) error
}

func (d tappedDisk) StoreLogs(logs []*raft.Log) error {
	if err := d.tap(d.raftDisk, logs); err != nil {
		return err
	}
	return d.raftDisk.StoreLogs(logs)
}

func tapEntries(cfg *Config, tap func(raftDisk, []*raft.Log) error) {
	cfg.disk = func(d raftDisk) raftDisk { return tappedDisk{d, tap} }
}

func votersIn(l *raft.Log) (n int) {
	if l.Type != raft.LogConfiguration {
		return 0
	}
	for _, s := range raft.DecodeConfiguration(l.Data).Servers {
		if s.Suffrage == raft.Voter {
			n++
		}
	}
	return n
}

// TestAppendFailsBehindDeletedEntries: a follower has deleted what a former leader had not committed, and
// cannot write what came in its place. It gets that later.
func TestAppendFailsBehindDeletedEntries(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		c.tune = keepVoters
		c.grow(8, 3)
		old := c.leader()
		others := c.all(old)
		for _, n := range others {
			c.eventually("follower with the whole log", func() bool { return n.store.raft().LastIndex() == old.store.raft().LastIndex() })
			n.SetDisk(failWith(syscall.EIO))
		}
		last := old.store.raft().LastIndex()
		old.store.raft().Apply([]byte("{}"), patience)
		c.eventually("entry that only the leader has", func() bool { return old.store.raft().LastIndex() > last })
		for _, n := range others {
			n.kill()
		}
		old.kill()
		for i, n := range others {
			n.HealDisk()
			others[i] = c.start(nodeName(n.id), nil)
		}
		others[0].propose(Down(old.id))
		var failed atomic.Bool
		c.tune = func(cfg *Config) {
			keepVoters(cfg)
			tapEntries(cfg, func(d raftDisk, _ []*raft.Log) error {
				if stored, _ := d.LastIndex(); stored == last && !failed.Swap(true) { // the entry after it was deleted
					return errors.New("not this time")
				}
				return nil
			})
		}
		back := c.start(nodeName(old.id), nil)
		others[0].propose(Up(old.id))
		leader := c.leader()
		c.eventually("follower with the whole log", func() bool {
			return back.store.raft().AppliedIndex() >= leader.store.raft().AppliedIndex()
		})
		if !failed.Load() {
			t.Error("nothing has failed")
		}
	})
}

// TestLeaderWithStalledDisk: it gives up leadership in bounded time, the others go on,
// and it follows them when its disk is back.
func TestLeaderWithStalledDisk(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		n3 := c.grow(8, 3)[2]
		old := c.leader()
		old.SetDisk(hang)
		begun := time.Now()
		if err := old.store.Propose(t.Context(), Down(n3.id)); err != nil {
			t.Fatalf("through the leader whose disk hangs: %v", err)
		}
		took := time.Since(begun)
		t.Logf("committed by another leader after %v", took)
		if limit := 4 * (old.store.waits.hung + 2*old.store.waits.heartbeat); took > limit {
			t.Errorf("it took %v, longer than %v", took, limit)
		}
		var fresh *node
		c.eventually("another leader", func() bool {
			for _, n := range c.all() {
				if n != old && n.store.raft().leads() {
					fresh = n
				}
			}
			return fresh != nil
		})
		if old.store.raft().leads() || old.store.Leading() {
			t.Error("the old one still believes that it leads")
		}
		old.HealDisk()
		fresh.propose(Up(n3.id))
		old.status(n3.id, StatusValid)
		c.eventually("its log as long as the others'", func() bool {
			return old.store.raft().AppliedIndex() >= fresh.store.raft().AppliedIndex()
		})
	})
}

// TestDeadVoter: after a while another member votes in its place. It stays a member, and
// learns when it is back that it does not vote. While a majority is missing nothing changes.
func TestDeadVoter(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		c.tune = func(cfg *Config) { cfg.VoterPatience = 200 * time.Millisecond }
		st := c.grow(8, 4)[0].store.State()
		var dead, spare *node
		for _, n := range c.all() {
			switch m, _ := st.Member(n.id); {
			case !m.Voter:
				spare = n
			case n != c.leader():
				dead = n
			}
		}
		held := st.Holds(dead.id)
		dead.kill()
		spare.await("its vote", func(s *State) bool { m, _ := s.Member(spare.id); return m.Voter })
		st = spare.await("three voters", func(s *State) bool { return len(voterFlags(s)) == 3 })
		if m, _ := st.Member(dead.id); m.Voter || m.Status != StatusValid || st.Holds(dead.id) != held {
			t.Errorf("the dead one: voter %t, %s, holds %d of %d slots", m.Voter, m.Status, st.Holds(dead.id), held)
		}
		back := c.start(nodeName(dead.id), nil)
		c.eventually("it does not vote by its own log, nor listen", func() bool {
			voters, _, err := back.store.raft().servers()
			_, listeners, lerr := c.leader().store.raft().servers()
			return err == nil && lerr == nil && len(voters) == 3 && !slices.Contains(voters, back.id) && len(listeners) == 0
		})
		// Two more die: one voter of three is left, and nobody's vote is touched.
		var left *node
		for _, n := range c.all() {
			if m, _ := spare.store.State().Member(n.id); m.Voter && left == nil {
				left = n
			} else if m.Voter {
				n.kill()
			}
		}
		voters := voterFlags(left.store.State())
		c.eventually("no leader", func() bool { return !left.store.raft().leads() })
		if got := voterFlags(left.store.State()); len(got) != len(voters) {
			t.Errorf("voters %v, were %v", got, voters)
		}
	})
}

// TestTransferToAFollowerWithoutDisk: leadership that is handed over to a node that takes nothing, again
// and again, does not keep the others from changing the ring.
func TestTransferToAFollowerWithoutDisk(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		c.tune = keepVoters
		n3 := c.grow(8, 3)[2]
		leader := c.leader()
		follower := c.all(leader)[0]
		follower.SetDisk(hang)
		leader.propose(Down(follower.id))
		<-follower.store.raft().disk.over
		for range 3 {
			c.eventually("transfer that fails", func() bool {
				err := leader.store.raft().handOver(t.Context(), follower.id)
				return err != nil && !errors.Is(err, raft.ErrLeadershipTransferInProgress)
			})
		}
		begun := time.Now()
		if err := n3.store.Propose(t.Context(), Up(follower.id)); err != nil {
			t.Errorf("after %v: %v", time.Since(begun), err)
		}
	})
}

// TestTransferWithoutEnd: a raft that refuses proposals for ever, because it has lost sight of a
// transfer, begins anew.
func TestTransferWithoutEnd(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		n := c.birth("n1", 8)
		c.eventually("leader", n.store.Leading) // one that does not lead forgets its refusals
		time.Sleep(time.Second)                 // and so does one whose proposal is committed
		run := n.store.raft()
		refuse := func() {
			if err := run.refusal(raft.ErrLeadershipTransferInProgress); !errors.Is(err, &wire.Error{Code: wire.NotLeader}) {
				t.Errorf("its proposer hears %v", err)
			}
		}
		refuse()
		time.Sleep(time.Second)
		refuse()
		if run.disk.isOver() {
			t.Fatal("raft is restarted in a transfer that may still end")
		}
		time.Sleep(time.Minute)
		refuse()
		c.eventually("end of the run", run.closing.Load)
		<-run.ended
		if err := n.store.Propose(t.Context(), Down(n.id)); err != nil || n.store.raft() == run {
			t.Errorf("the next run: %v", err)
		}
	})
}

// TestLeaderThatIsAloneHeardFromNobody: also when it has noticed, and given up leadership.
func TestLeaderThatIsAloneHeardFromNobody(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		c.grow(8, 3)
		leader := c.leader()
		for _, n := range c.all(leader) {
			n.kill()
		}
		time.Sleep(time.Millisecond) // their last replies are in transit
		alone := time.Now()
		check := func() {
			if since, contact := time.Since(alone), leader.store.LeaderContact(); contact < since {
				t.Fatalf("alone for %v, and it heard from the leader %v ago", since, contact)
			}
		}
		c.eventually("leader no more", func() bool { check(); return !leader.store.raft().leads() })
		c.eventually("end", func() bool { check(); return time.Since(alone) > 2*leader.store.waits.heartbeat })
	})
}

// TestCloseHasALimit: also for a leader whose disk hangs for good.
func TestCloseHasALimit(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		n := c.birth("n1", 8)
		c.eventually("leader", n.store.Leading)
		n.SetDisk(hang)
		n.store.raft().Barrier(patience)
		synctest.Wait() // the write hangs
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		begun := time.Now()
		if err := n.store.Propose(ctx, Down(n.id)); !errors.Is(err, &wire.Error{Code: wire.Unavailable}) || time.Since(begun) > time.Second {
			t.Errorf("nothing can be written: %v after %v", err, time.Since(begun))
		}
		begun = time.Now()
		if err := n.store.Close(); !errors.Is(err, ErrHungDisk) {
			t.Errorf("it is closed: %v", err)
		}
		if took := time.Since(begun); took > closeLimit+time.Second {
			t.Errorf("it took %v", took)
		}
		n.HealDisk()
		if err := n.store.Close(); err != nil {
			t.Errorf("closed when the disk is back: %v", err)
		}
	})
}

// TestFirstOpenWithABrokenDisk: Open returns although raft has no term on the disk and cannot write one.
func TestFirstOpenWithABrokenDisk(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		n1 := c.grow(8, 1)[0]
		c.machine(nodeID("n2")).SetDisk(failWith(syscall.EIO))
		c.join("n2", n1).settled(2, 1)
	})
}
