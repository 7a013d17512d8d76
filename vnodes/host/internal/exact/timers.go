package exact

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/follow"
)

// These durations do not grow with the round trip between nodes, since they only pace a replica or concern its own
// node. Those that do are in waits.go.
const (
	campaignStep = 40 * time.Millisecond  // between a replica's campaigns, and the head start of each preferred replica
	relayTime    = 300 * time.Millisecond // how long requests are redirected to a member that has said it knows a leader
	slowTrip     = 700 * time.Millisecond // extra time for a hand-over by a leader whose node is slow
	slowSave     = time.Second            // a replica whose save takes longer is unfit to lead
	warmUp       = callsTime              // after a restart, others may recognise retries this long that this replica cannot
	applyEvery   = 5 * busyTick           // how often committed entries are applied
	applyTicks   = 3                      // or once in this many of the group's ticks, if those are rarer
	tidyAfter    = time.Second

	// These limit the applied entries that are kept for lagging followers. keepTime is well below the age at which
	// tombstones are collected. Otherwise an old entry could bring back a deleted key whose tombstone is gone.
	keepBytes = 64 << 20 // for all groups of the node together
	keepTime  = 30 * time.Second
)

// timers holds a group's deadlines, and the state of its elections. Times are values of Groups.uptime.
type timers struct {
	heard                 time.Duration // when a leader was last heard from, or this replica began or ceased to lead
	savedAt               time.Duration // when saving last made progress
	saveAfter             time.Duration // when a failed save is tried again
	applyAfter            time.Duration // when a failed apply is tried again
	campaignAfter         time.Duration
	wantedUntil           time.Duration // until then the replica campaigns, unless it hears from a leader
	handOverAt            time.Duration // when the last hand-over began
	renewedAt             time.Duration // when a read last asked to renew the lease
	undecidedUntil        time.Duration // until then the replica is reluctant to lead; see undecidedRetry
	applyInterval         time.Duration // the number of the interval in which applyDue last returned true
	keepUntil             time.Duration // until then extra entries are kept, for a follower that fetches a snapshot
	relayUntil            time.Duration
	namedFirst, namedLast time.Duration // the first and last redirect to a leader that is out of reach; see doubtLeader
	relay                 ring.NodeID   // a member that reaches the leader; requests go there until relayUntil
	yieldedIn             uint64        // the last term in which this replica has withdrawn for a preferred candidate
	handOverDue           bool          // a hand-over waits for the end of a command
	failedOver            bool          // this replica's last campaign began because its leader fell silent
	sawOneWay             time.Duration // when a link to a voter last worked in only one direction, after a restart
	caughtUp              bool          // since its start, this replica has at some time had all committed entries
}

// tickBacklog is the most bytes that a tick applies on the ticker's goroutine. More is left to the vnode's worker,
// because the other groups' ticks and buffered messages wait meanwhile.
const tickBacklog = 256 << 10

// tick does the group's periodic work: elections and resends, failing requests that have timed out, and applying
// committed entries.
func (g *group) tick() {
	var late []waiter
	var holds, unapplied, short bool
	g.advance(func() {
		now := g.uptime()
		g.tickCore(now)
		late = g.waiters.takeLate(g.view.commit)
		holds = g.holds
		unapplied = g.view.commit > g.view.applied && g.applyDue(now)
		short = g.unapplied.backlog <= tickBacklog
	})
	for _, w := range late {
		g.Fail(w.r, w.unanswered(wire.Deadline), "no majority of the replicas answered in time")
	}
	if holds || unapplied && !(short && g.v.WritesPromptly() && g.v.TryTurn(g.applyPromptly)) {
		g.workSoon()
	}
}

// tickCore ticks the replica, and trims its log. mu is held.
func (g *group) tickCore(now time.Duration) {
	g.core.Fitness = g.fitness(now)
	switch {
	case g.core.Self() == consensus.None:
	case g.core.Leads():
		g.tickLeader(now)
	default:
		g.tickFollower(now)
	}
	oldest := clock.Time(g.StampsAgo(min(keepTime, g.Config.WatermarkLag/2)))
	g.compact(g.keepLimit(now), oldest)
	g.account(g.core.LogSize())
	g.calls.forget(clock.Time(g.StampsAgo(keepTime)))
	if g.untidy && g.view.applied == g.core.Last().Index && now > g.savedAt+tidyAfter {
		g.core.NotSaved()
	}
}

// keepLimit returns how many bytes of entries the group may keep in memory. That is an equal share of keepBytes, or up
// to maxUnapplied while the node is below keepBytes or a follower will need the entries after a snapshot. mu is held.
func (g *group) keepLimit(now time.Duration) int {
	if g.set.keptBytes.Load() < keepBytes || now < g.keepUntil {
		return maxUnapplied
	}
	return keepBytes / g.v.Service.Partitions / max(len(g.Listed), 1)
}

// keepFor lets the group keep more entries than its share of keepBytes, for the time d.
func (g *group) keepFor(d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.keepUntil = g.uptime() + d
}

// account records the size of the group's log in the node's total, keptBytes. mu is held.
func (g *group) account(size int) {
	if g.core.Self() == consensus.None {
		size = 0 // a replica that is no member may never tick again to take its bytes off the total
	}
	g.set.keptBytes.Add(int64(size - g.accounted))
	g.accounted = size
}

// applyDue reports whether it is time to apply a batch of entries. The groups of a node are staggered, so that they do not
// all apply in the same tick. mu is held.
func (g *group) applyDue(now time.Duration) bool {
	interval := (now + time.Duration(g.stagger)*busyTick) / max(applyEvery, applyTicks*g.set.period())
	due := interval != g.applyInterval
	g.applyInterval = interval
	return due
}

// tickLeader resends to followers that are behind, and steps down or hands over if another replica should lead. mu is
// held.
func (g *group) tickLeader(now time.Duration) {
	if g.noRoom.inForce(now) {
		g.core.Confirm(now - time.Second)
	}
	c := g.core.Config()
	up, before := g.reachable()
	if up < ring.Majority(c.Voters()) || !g.mayLead() {
		g.core.StepDown()
		return
	}
	for i, m := range c.Members {
		if i != g.core.Self() && g.Config.Up(m.Node) {
			quiet := g.set.period() + busyTick // wait this long to send the commit index alone: a new entry may carry it
			if g.core.Follower(i).Failing {
				quiet = busyTick / 2
			}
			g.core.Retry(i, now-quiet)
		}
	}
	// This leader may have been replaced without hearing of it, and its subscribed queries would then miss the new
	// leader's writes. So it checks with a majority.
	if follow.Any(g.v) && (up < c.Voters() || g.hasOneWayLink()) {
		g.core.Confirm(now - g.set.leaderSilence())
	}
	slow := g.v.InSlowTurn()
	if slow || g.v.InSlowCommand() { // send heartbeats during a slow handler, so that no follower campaigns
		g.core.Confirm(now - consensus.LeaseTime/4)
	}
	g.core.SetSpare(consensus.None)
	switch {
	case g.core.HandingOver():
		if now > g.handOverAt+g.set.handOverTime()+g.slack() {
			g.core.HandOver(consensus.None)
		}
	case !g.core.Ready():
	case before == 0 && g.core.Fitness == consensus.Fit:
		g.core.SetSpare(g.pickSpare(now))
	case slow && g.core.Fitness == consensus.Fit:
	case g.handOverAt > 0 && now < g.handOverAt+g.set.successorWait()+g.slack():
	case g.core.Fitness == consensus.Fit && g.failedOver && now < g.heard+g.set.leastTenure():
	default:
		g.core.Confirm(now - g.set.successorAge()/2)
		// A hand-over would discard the command that is running, and the successor would run it again.
		g.handOverDue = g.inCommand.Load() && g.core.Fitness != consensus.Unfit
		if !g.handOverDue {
			g.beginHandOver(now)
		}
	}
}

// beginHandOver hands over to a better leader, if there is one. mu is held.
func (g *group) beginHandOver(now time.Duration) {
	g.handOverDue = false
	if to := g.successor(now - g.set.successorAge() - g.slack()); to != consensus.None {
		g.handOverAt = now
		g.core.HandOver(to)
		g.set.counts.handOvers.Add(1)
	}
}

// slack returns extra time for a hand-over if this node is known to be slow, since the cause may be its network link.
func (g *group) slack() time.Duration {
	if g.Config.Avoided(g.Node) && !g.Config.Draining() {
		return slowTrip
	}
	return 0
}

// needsLeader reports whether a follower needs a leader even without a request: it has uncommitted entries, has lost
// its log, or has yet to see an election that is due, as after a forced change of voters. mu is held.
func (g *group) needsLeader() bool {
	hard := g.core.Hard()
	unsettled := hard.Settled < g.core.Config().Forced || g.needsFirstLeader()
	_, merges := g.core.NeedsMerge()
	return g.view.commit < g.core.Last().Index || hard.Memory != consensus.Intact || unsettled || merges
}

// HeardWithin implements slot.Log.
func (g *group) HeardWithin(d time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	leader := g.core.Leader()
	if leader == consensus.None || g.core.Leads() {
		return false
	}
	return g.uptime() < g.heard+d && g.Config.Up(g.core.Config().Members[leader].Node)
}

// tickFollower campaigns if a leader is needed, and fetches a snapshot if the log alone cannot catch it up. mu is held.
func (g *group) tickFollower(now time.Duration) {
	g.mergeRecords(now)
	leaderless := g.view.leader == consensus.None || now > g.heard+g.set.leaderSilence()
	if now < g.wantedUntil || g.core.Hard().Memory == consensus.Lost || g.needsLeader() && leaderless {
		g.campaign(now)
	}
	if g.core.NeedsSnapshot() {
		if !g.fetch.running && now > g.heard+g.set.leaderSilence() { // the leader to fetch from may have stepped down
			g.wantLeader(now)
		}
		g.fetchSnapshot(now)
	}
}
