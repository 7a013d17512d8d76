package exact

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/follow"
)

// These times pace a replica or concern its own node, so distance does not change them. The others are in waits.go.
const (
	campaignStep = 40 * time.Millisecond  // between tries, and between replicas in their order
	relayTime    = 300 * time.Millisecond // how long an answer that names a leader is used
	slowTrip     = 700 * time.Millisecond // a slow leader allows for this round trip in a hand-over
	slowSave     = time.Second            // a disk that takes longer makes its replica unfit
	warmUp       = 3 * time.Second        // after a start, other replicas know recent calls better
	applyTicks   = 5                      // from one batch to the next
	tidyAfter    = time.Second

	// Applied entries are kept for followers that lag. keepTime is well below the lag of GC
	// watermarks, so that no write is replayed after the tombstone that deleted it is gone.
	keepBytes = 64 << 20 // for all groups
	keepTime  = 30 * time.Second
)

// timers are a group's deadlines, by groups.uptime.
type timers struct {
	heard                 time.Duration // from a leader, or when it has become one
	savedAt               time.Duration // when saving last made progress
	saveAfter             time.Duration // when a failed save is tried again
	applyAfter            time.Duration // when a failed apply is tried again
	campaignAfter         time.Duration
	wantedUntil           time.Duration // a leader is wanted
	handOverAt            time.Duration // when the last hand-over began
	renewedAt             time.Duration // when a read last asked to renew the lease
	applyTurn             time.Duration // see applyDue
	keepUntil             time.Duration // a follower continues from a snapshot
	relayUntil            time.Duration
	namedFirst, namedLast time.Duration // see doubtLeader
	relay                 ring.NodeID   // a member that reaches a leader
	yieldedIn             uint64        // the term in which it has let a preferred candidate go first
	handOverDue           bool          // a hand-over waits for the end of a command
	failedOver            bool          // its last candidacy began when its leader fell silent
	sawOneWay             time.Duration // when a link with a voter last worked one way only, while it rejoined
	caughtUp              bool          // it once had all that a ready leader had committed
}

// tickBacklog is the most bytes that a tick applies itself. It holds the cork, and other groups wait.
const tickBacklog = 256 << 10

// tick does all that depends on time.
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

// keepLimit is how many bytes of entries the group may keep: its share, unless there is room or a
// snapshot depends on them. mu is held.
func (g *group) keepLimit(now time.Duration) int {
	if g.set.keptBytes.Load() < keepBytes || now < g.keepUntil {
		return maxUnapplied
	}
	return keepBytes / g.v.Service.Partitions / len(g.Services)
}

// keepFor keeps entries beyond the group's share for d.
func (g *group) keepFor(d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.keepUntil = g.uptime() + d
}

// account sets the group's part of keptBytes. mu is held.
func (g *group) account(size int) {
	if g.core.Self() == consensus.None {
		size = 0 // it may never tick again
	}
	g.set.keptBytes.Add(int64(size - g.accounted))
	g.accounted = size
}

// applyDue reports whether it is time to apply a batch of entries. The groups of a node are staggered, so that they do not
// all apply in the same tick. mu is held.
func (g *group) applyDue(now time.Duration) bool {
	turn := (now + time.Duration(g.turn)*busyTick) / (applyTicks * g.set.period())
	due := turn != g.applyTurn
	g.applyTurn = turn
	return due
}

// tickLeader retries followers and hands over to a better leader. mu is held.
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
			quiet := g.set.period() + busyTick // the next entry may bring the commit index along
			if g.core.Follower(i).Failing {
				quiet = busyTick / 2
			}
			g.core.Retry(i, now-quiet)
		}
	}
	if follow.Any(g.v) && (up < c.Voters() || g.hasOneWayLink()) { // a successor could not tell this leader of its writes
		g.core.Confirm(now - g.set.leaderSilence())
	}
	slow := g.v.InSlowTurn()
	if slow || g.v.InSlowCommand() { // see keepLead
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

// slack extends the times of a hand-over if this node is slow, since its link may be the cause.
func (g *group) slack() time.Duration {
	if g.Config.Avoided(g.Node) && !g.Config.Draining() {
		return slowTrip
	}
	return 0
}

// needsLeader reports whether a follower has something that only a leader can decide. mu is held.
func (g *group) needsLeader() bool {
	hard := g.core.Hard()
	unsettled := hard.Settled < g.core.Config().Forced || g.needsFirstLeader()
	return g.view.commit < g.core.Last().Index || hard.Memory != consensus.Intact || unsettled
}

// tickFollower campaigns if a leader is needed, and fetches a snapshot if one is. mu is held.
func (g *group) tickFollower(now time.Duration) {
	leaderless := g.view.leader == consensus.None || now > g.heard+g.set.leaderSilence()
	if now < g.wantedUntil || g.core.Hard().Memory == consensus.Lost || g.needsLeader() && leaderless {
		g.campaign(now)
	}
	if g.core.NeedsSnapshot() {
		if !g.fetch.running && now > g.heard+g.set.leaderSilence() { // its leader may have stepped down
			g.wantLeader(now)
		}
		g.fetchSnapshot(now)
	}
}
