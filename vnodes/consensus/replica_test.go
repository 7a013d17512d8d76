package consensus

import "testing"

func TestSnapshotEndsLagWithoutAWrite(t *testing.T) {
	w := newLedWorld(3, 0)
	w.run(step{crash, c, 0}, step{increment, a, 0}, step{apply, a, 0}, step{compact, a, 0}, step{increment, a, 0}, step{apply, a, 0})
	w.run(step{start, c, 0}, step{retry, a, 0}, step{catchUp, c, 0}, step{catchUp, c, 0}, step{retry, a, 0})
	if f := w.nodes[a].r.Follower(c); f.Lag != 0 || w.reached["snapshot"] != 1 {
		t.Errorf("after %d snapshots the follower is %+v", w.reached["snapshot"], f)
	}
}

// A host with a full disk refuses requests that have writes, and takes the others.
func TestFollowerThatRefusesEntriesRenewsTheLease(t *testing.T) {
	w := newLedWorld(2, 0)
	for _, s := range []step{{increment, a, 0}, {lose, 0, 0}, {wait, 0, 0}, {read, a, 0}, {retry, a, 0}} {
		w.take(s)
	}
	for len(w.network) > 0 {
		if len(w.network[0].Entries) > 0 {
			w.take(step{lose, 0, 0})
		} else {
			w.take(step{deliver, 0, 0})
		}
	}
	if w.reached["read"] != 1 {
		t.Error("the read is not answered")
	}
}

func TestLostReplicaThatWaitsLeavesTheLeaderAlone(t *testing.T) {
	const learner = 5
	w := newLedWorld(5, 1)
	g := w.draft()
	g.add(w.nodes[learner], true)
	w.publish(g, "learner")
	for i := range w.nodes {
		w.run(step{learn, i, 0})
	}
	w.run(step{retry, a, 0}, step{crash, b, 0}, step{loseState, c, 0}, step{campaign, c, 0}, step{increment, a, 0})
	if !w.nodes[a].serves() {
		t.Errorf("a was deposed: %s", w)
	}
}

// With memory storage, a restart of all voters begins a new log. A learner must not keep the old one.
func TestLearnerFollowsALogThatBeginsAnew(t *testing.T) {
	w := newLedWorld(1, 1)
	w.run(step{add, b, 0}, step{learn, b, 0}, step{learn, a, 0}, step{retry, a, 0})
	w.nodes[a].replace(State{HardState: HardState{Memory: Lost}}, 0)
	w.run(step{campaign, a, 0})
	w.committed, w.seen, w.results = w.committed[:1], 0, map[uint64]bool{}
	if v := violationOf(w.heal); v != "" {
		t.Errorf("%s: %s", v, w)
	}
}

// Five voters lose one or two by force, while another is down. The rest elect if they are a majority of the five.
func TestElectionAfterAForcedChange(t *testing.T) {
	for stay, elects := range map[int]bool{4: true, 3: false} {
		w := newLedWorld(5, 0)
		w.run(step{crash, a, 0}, step{force, 0, 1<<stay - 1})
		for i := b; i < stay; i++ {
			w.run(step{learn, i, 0})
		}
		if w.run(step{wait, 0, 0}, step{campaign, b, 0}); w.nodes[b].serves() != elects {
			t.Errorf("%d voters stay: %s", stay, w)
		}
	}
}

// A single replica has needed no leader. When it gets two more, it takes part in their first election.
func TestFirstElectionOfAGrownGroup(t *testing.T) {
	for down, elects := range map[int]bool{c: true, a: false} {
		w := newWorld(1, 2, "")
		w.force(1<<a|1<<b|1<<c, true)
		w.run(step{learn, a, 0}, step{learn, b, 0}, step{learn, c, 0}, step{crash, down, 0}, step{campaign, b, 0})
		if w.nodes[b].serves() != elects {
			t.Errorf("with %s down: %s", w.nodes[down].id, w)
		}
	}
}

func TestSuccessorIsTheFirstOfTheFittest(t *testing.T) {
	for fitness, want := range map[[3]Fitness]int{
		{Fit, Fit, Fit}:               None,
		{Reluctant, Fit, Fit}:         b,
		{Unfit, Reluctant, Fit}:       c,
		{Reluctant, Reluctant, Unfit}: None,
		{Unfit, Unfit, Unfit}:         None,
	} {
		w := newLedWorld(3, 0)
		for i, n := range w.nodes {
			n.r.Fitness = fitness[i]
		}
		leader, since := w.nodes[a].r, w.nodes[a].clock()
		if got := leader.Successor(since); got != None {
			t.Errorf("%v: %d is chosen before it was heard", fitness, got)
		}
		if w.run(step{heartbeat, a, 0}); leader.Successor(since) != want {
			t.Errorf("%v: got %d, want %d", fitness, leader.Successor(since), want)
		}
	}
}

func TestHandOverWaitsForNoLease(t *testing.T) {
	w := newLedWorld(3, 0)
	if w.run(step{campaign, b, 0}); w.nodes[b].leads() {
		t.Fatal("b was elected during a's lease")
	}
	if w.run(step{handOver, a, 0}); !w.nodes[b].serves() {
		t.Errorf("b has not taken over: %s", w)
	}
}

// A disk that was set back to an older copy lacks entries that its replica has acknowledged.
func TestFollowerWithAnOlderDiskCatchesUp(t *testing.T) {
	w := newLedWorld(3, 0)
	older := w.nodes[c].disk
	w.run(step{increment, a, 0})
	w.nodes[c].replace(older, 0)
	if v := violationOf(w.heal); v != "" {
		t.Errorf("%s: %s", v, w)
	}
}

func TestSpareFollowerGetsEntriesInBatches(t *testing.T) {
	w := newLedWorld(3, 0)
	leader, spare := w.nodes[a].r, w.nodes[c].r
	before := leader.Last().Index
	leader.SetSpare(c)
	w.run(step{increment, a, 0}, step{increment, a, 0})
	if leader.Commit().Index != before+2 || spare.Last().Index != before {
		t.Errorf("the others commit without the spare: %s", w)
	}
	if w.run(step{retry, a, 0}); spare.Commit() != leader.Commit() {
		t.Errorf("after Retry: %s", w)
	}
	w.run(step{crash, b, 0}, step{increment, a, 0})
	leader.SetSpare(None)
	if w.run(step{increment, a, 0}); leader.Commit().Index != before+4 {
		t.Errorf("without the other follower: %s", w)
	}
}

// A host decides to renew its lease, and the replica may step down before it does.
func TestConfirmOfAFollowerSendsNothing(t *testing.T) {
	w := newLedWorld(3, 0)
	w.nodes[b].r.Confirm(1)
	if w.take(step{wait, 0, 0}); len(w.network) > 0 || w.nodes[b].r.Leads() {
		t.Errorf("%d messages: %s", len(w.network), w)
	}
}
