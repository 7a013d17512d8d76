package metadata

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// within is how soon a follower has caught up when its disk is back.
const within = 5 * time.Second

// TestFollowerWithoutDisk: a follower's disk hangs, or has no room, for five seconds. The others go
// on; it has caught up soon after. Then each of the three can be closed, and the other two go on.
func TestFollowerWithoutDisk(t *testing.T) {
	rounds := 1
	if n, err := strconv.Atoi(os.Getenv("RINGCORE_SOAK_STALLS")); err == nil {
		rounds = n
	}
	for _, fault := range []struct {
		name  string
		begin func(*faultyDisk) (end func())
	}{{"hangs", (*faultyDisk).stall}, {"full", (*faultyDisk).fill}} {
		for round := range rounds {
			t.Run(fmt.Sprint(fault.name, round), func(t *testing.T) {
				t.Parallel()
				withoutDisk(t, round, fault.begin)
			})
		}
	}
}

func withoutDisk(t *testing.T, round int, begin func(*faultyDisk) (end func())) {
	c := newCluster(t)
	c.tune = func(cfg *Config) { cfg.VoterPatience, cfg.Timing = -1, LAN }
	disks := c.faulty()
	nodes := []*node{c.birth("n1", 8)}
	for _, name := range []string{"n2", "n3"} {
		nodes = append(nodes, c.join(name, nodes[0]))
	}
	nodes[2].settled(3, 3)
	leader := c.leader()
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == leader })
	follower, other := others[round%2], others[1-round%2]

	end := begin(disks[nodeName(follower.id)])
	t.Cleanup(end)
	back := time.NewTimer(5 * time.Second)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for sent, down := 0, true; down; sent++ {
		cmd := Down(other.id)
		if sent%2 == 1 {
			cmd = Up(other.id)
		}
		if err := leader.store.Propose(t.Context(), cmd); err != nil {
			t.Fatalf("command %d: %v", sent, err)
		}
		select {
		case <-tick.C:
		case <-back.C:
			down = false
		}
	}
	committed := leader.store.raft().CommitIndex()
	end()
	healed := time.Now()
	c.eventually("follower with the whole log", func() bool { return follower.store.raft().AppliedIndex() >= committed })
	if took := time.Since(healed); took > within {
		t.Errorf("it has caught up after %v", took)
	}

	victim := []*node{leader, other, follower}[round%3]
	begun := time.Now()
	victim.kill()
	closed := time.Since(begun)
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	for _, n := range c.all() {
		if err := n.store.Propose(ctx, Down(victim.id)); err != nil {
			t.Errorf("one of three is closed: %v", err)
		}
	}
	t.Logf("caught up after %v; one was closed in %v, the others went on after %v", begun.Sub(healed), closed, time.Since(begun)-closed)
}

// TestVotersThatWereNotWritten: a leader that could not write down who votes does not go by it.
func TestVotersThatWereNotWritten(t *testing.T) {
	for name, fault := range map[string]error{"full": noRoom(syscall.ENOSPC), "broken": syscall.EIO} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.tune = func(cfg *Config) { cfg.VoterPatience = -1 }
			disks := c.faulty()
			n1 := c.birth("n1", 8)
			failed := false
			disks["n1"].tapEntries(func(logs []*raft.Log) error {
				if failed || !slices.ContainsFunc(logs, func(l *raft.Log) bool { return l.Type == raft.LogConfiguration && votersIn(l) == 3 }) {
					return nil
				}
				failed = true
				return fault
			})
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
			if !failed {
				t.Error("nothing has failed")
			}
		})
	}
}

func votersIn(l *raft.Log) (n int) {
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
	t.Parallel()
	c := newCluster(t)
	c.tune = func(cfg *Config) { cfg.VoterPatience = -1 }
	disks := c.faulty()
	n1 := c.birth("n1", 8)
	n2 := c.join("n2", n1)
	n3 := c.join("n3", n2)
	n3.settled(3, 3)
	old := c.leader()
	var others []*node
	for _, n := range []*node{n1, n2, n3} {
		if n != old {
			c.eventually("follower with the whole log", func() bool { return n.store.raft().LastIndex() == old.store.raft().LastIndex() })
			disks[nodeName(n.id)].tapEntries(func([]*raft.Log) error { return syscall.EIO })
			others = append(others, n)
		}
	}
	last := old.store.raft().LastIndex()
	old.store.raft().Apply([]byte("{}"), patience) // before the others stop, which may outlast the lease
	c.eventually("entry that only the leader has", func() bool { return old.store.raft().LastIndex() > last })
	for _, n := range others {
		n.kill()
	}
	old.kill()
	for i, n := range others {
		others[i] = c.start(nodeName(n.id), nil)
	}
	if err := others[0].store.Propose(t.Context(), Down(old.id)); err != nil {
		t.Fatal(err)
	}
	failed := false
	tune := c.tune
	c.tune = func(cfg *Config) {
		tune(cfg)
		open := cfg.disk
		cfg.disk = func(d raftDisk) raftDisk {
			disk := open(d).(*faultyDisk)
			disk.tap = func([]*raft.Log) error {
				if failed || disk.deletes() == 0 {
					return nil
				}
				failed = true
				return errors.New("not this time")
			}
			return disk
		}
	}
	back := c.start(nodeName(old.id), nil)
	if err := others[0].store.Propose(t.Context(), Up(old.id)); err != nil {
		t.Fatal(err)
	}
	leader := c.leader()
	c.eventually("follower with the whole log", func() bool {
		return back.store.raft().AppliedIndex() >= leader.store.raft().AppliedIndex()
	})
	if !failed {
		t.Error("nothing has failed")
	}
}

// TestLeaderWithStalledDisk: it gives up leadership in bounded time, the others go on,
// and it follows them when its disk is back.
func TestLeaderWithStalledDisk(t *testing.T) {
	c := newCluster(t)
	disks := c.faulty()
	n1 := c.birth("n1", 8)
	n2 := c.join("n2", n1)
	n3 := c.join("n3", n2)
	n3.settled(3, 3)
	old := c.leader()
	release := disks[nodeName(old.id)].stall()
	t.Cleanup(release) // before the Store closes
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
	release()
	if err := fresh.store.Propose(t.Context(), Up(n3.id)); err != nil {
		t.Fatal(err)
	}
	old.status(n3.id, StatusValid)
	c.eventually("its log as long as the others'", func() bool {
		return old.store.raft().AppliedIndex() >= fresh.store.raft().AppliedIndex()
	})
}

// TestDeadVoter: after a while another member votes in its place. It stays a member, and
// learns when it is back that it does not vote. While a majority is missing nothing changes.
func TestDeadVoter(t *testing.T) {
	c := newCluster(t)
	c.tune = func(cfg *Config) { cfg.VoterPatience = 200 * time.Millisecond }
	n1 := c.birth("n1", 8)
	for _, name := range []string{"n2", "n3", "n4"} {
		c.join(name, n1)
	}
	st := n1.settled(4, 3)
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
}

// TestTransferToAFollowerWithoutDisk: leadership that is handed over to a node that takes nothing, again
// and again, does not keep the others from changing the ring.
func TestTransferToAFollowerWithoutDisk(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.tune = func(cfg *Config) { cfg.VoterPatience = -1 }
	disks := c.faulty()
	n1 := c.birth("n1", 8)
	n2 := c.join("n2", n1)
	n3 := c.join("n3", n2)
	n3.settled(3, 3)
	leader := c.leader()
	follower := n1
	if leader == n1 {
		follower = n2
	}
	t.Cleanup(disks[nodeName(follower.id)].stall())
	if err := leader.store.Propose(t.Context(), Down(follower.id)); err != nil {
		t.Fatal(err)
	}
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
}

// TestTransferWithoutEnd: a raft that refuses proposals for ever, because it has lost sight of a
// transfer, begins anew.
func TestTransferWithoutEnd(t *testing.T) {
	c := newCluster(t)
	n := c.birth("n1", 8)
	n.settled(1, 1)
	run := n.store.raft()
	run.transferring.Store(time.Now().Add(-time.Minute).UnixNano())
	if err := run.refusal(raft.ErrLeadershipTransferInProgress); !errors.Is(err, &wire.Error{Code: wire.NotLeader}) {
		t.Errorf("its proposer hears %v", err)
	}
	<-run.ended
	if err := n.store.Propose(t.Context(), Down(n.id)); err != nil || n.store.raft() == run {
		t.Errorf("the next run: %v", err)
	}
}

// TestLeaderThatIsAloneHeardFromNobody: also when it has noticed, and given up leadership.
func TestLeaderThatIsAloneHeardFromNobody(t *testing.T) {
	t.Parallel()
	c, nodes := grow(t, 8, "n1", "n2", "n3")
	leader := c.leader()
	for _, n := range nodes {
		if n != leader {
			n.kill()
		}
	}
	alone := time.Now()
	check := func() {
		if since, contact := time.Since(alone), leader.store.LeaderContact(); contact < since {
			t.Fatalf("alone for %v, and it heard from the leader %v ago", since, contact)
		}
	}
	c.eventually("leader no more", func() bool { check(); return !leader.store.raft().leads() })
	c.eventually("end", func() bool { check(); return time.Since(alone) > 2*leader.store.waits.heartbeat })
}

// TestCloseHasALimit: also for a leader whose disk hangs for good.
func TestCloseHasALimit(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	disks := c.faulty()
	n := c.birth("n1", 8)
	c.eventually("leader", n.store.Leading)
	tried := disks["n1"].tried()
	release := disks["n1"].stall()
	t.Cleanup(release)
	n.store.raft().Barrier(patience)
	c.eventually("write that hangs", func() bool { return disks["n1"].tried() > tried })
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
	release()
	if err := n.store.Close(); err != nil {
		t.Errorf("closed when the disk is back: %v", err)
	}
}
