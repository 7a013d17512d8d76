package exact

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// mayLead reports whether this replica has all its records, and is not about to move to another node.
func (g *group) mayLead() bool { return g.v.Gate().Decide(admission.Lead).Runs() }

// fitness says how well this replica would lead. mu is held.
func (g *group) fitness(now time.Duration) consensus.Fitness {
	switch {
	case g.v.LastLead().GivesWay():
		return consensus.Unfit
	case g.v.Gate().Phase == admission.Retiring: // being removed; with the longest log it may win, but only to hand over
		return consensus.Unfit
	case !g.mayLead(), g.set.stopping.Load(), g.leaving.Load():
		return consensus.Unfit
	case g.isolated(), g.v.Stuck(), g.diskFails(now):
		return consensus.Unfit
	case g.Config.Draining(), g.Config.Avoided(g.Node) && g.hasPreferredVoter():
		return consensus.Reluctant
	case !g.core.Leads() && g.hasOneWayLink():
		return consensus.Reluctant
	case now < warmUp && (now < g.undecidedUntil || !g.wouldRemember(callsSkew)): // just restarted, it cannot tell whether a retry has run
		return consensus.Reluctant
	}
	return consensus.Fit
}

// diskFails reports whether the slot's disk is damaged, full or hung, or has just failed a write. mu is held.
func (g *group) diskFails(now time.Duration) bool {
	patience := slowSave
	if g.Valve.Pressed() {
		patience = pressedSave
	}
	hung := g.saving > 0 && now > g.savedAt+patience
	nextTry := max(g.saveAfter, g.applyAfter) // 0 if no write has failed
	justFailed := nextTry > 0 && now < nextTry+slowSave
	return hung || justFailed || g.Faults.Has(g.v.Store.Name) || g.DiskFull()
}

// hasPreferredVoter reports whether a voter is up, and neither slow nor draining. If none is, a slow replica leads
// rather than one that drains. mu is held.
func (g *group) hasPreferredVoter() bool {
	c := g.core.Config()
	return slices.ContainsFunc(c.Members[:c.Voters()], func(m ring.Replica) bool { return g.Config.Up(m.Node) && !g.Config.Avoided(m.Node) })
}

// reachable counts the voters that are up. before counts those of them that are preferred to this replica as the
// leader, and are neither slow nor draining. mu is held.
func (g *group) reachable() (up, before int) {
	c := g.core.Config()
	for i, m := range c.Members[:c.Voters()] {
		if i == g.core.Self() || g.Config.Up(m.Node) {
			up++
			if g.precedes(i) && !g.Config.Avoided(m.Node) {
				before++
			}
		}
	}
	return up, before
}

// isolated reports whether too few voters for a majority are connected with this one in both directions. As a leader,
// it could then either not receive their requests, or not replicate to them. mu is held.
func (g *group) isolated() bool {
	c, mutual := g.core.Config(), 0
	for i, m := range c.Members[:c.Voters()] {
		if i == g.core.Self() || g.Config.Mutual(m.Node) {
			mutual++
		}
	}
	return mutual < ring.Majority(c.Voters())
}

// hasOneWayLink reports whether the link with another voter works in one direction only. Leadership is not
// handed back to such a replica, because the other end would call the next election. mu is held.
func (g *group) hasOneWayLink() bool {
	c := g.core.Config()
	return slices.ContainsFunc(c.Members[:c.Voters()], func(m ring.Replica) bool { return g.Config.OneWay(m.Node) })
}

// wantLeader has this replica campaign until it hears from a leader, or leaderSilence has passed. It first waits one
// campaignStep for each replica that is preferred to it, so that those can win without a split vote. mu is held.
func (g *group) wantLeader(now time.Duration) {
	if now >= g.wantedUntil {
		_, before := g.reachable()
		g.campaignAfter = max(g.campaignAfter, now+time.Duration(before)*campaignStep)
	}
	g.wantedUntil = now + g.set.leaderSilence()
	g.campaign(now)
}

// doubtLeader notes that a request was redirected to a leader that this replica cannot call. If such requests keep
// coming for electionTime while that leader stays silent, it has probably stepped down, and this replica campaigns. mu
// is held.
func (g *group) doubtLeader(now time.Duration) {
	if g.namedFirst <= g.heard || now > g.namedLast+g.set.electionTime() {
		g.namedFirst = now
	}
	g.namedLast = now
	if now > g.namedFirst+g.set.electionTime() {
		g.wantLeader(now)
	}
}

// mayCampaign reports whether it is time to ask for votes. mu is held.
func (g *group) mayCampaign(now time.Duration) bool {
	switch {
	case now < g.campaignAfter, g.saving > 0, g.answersLate(now), g.core.Abstains():
		return false
	case g.core.Campaigning() && now < g.campaignAfter+g.set.electionTime(), g.core.Candidate() && now < g.savedAt+g.set.leaderSilence():
		return false // answers to the last campaign may still come
	case g.core.Campaigning() && !g.hasClearMajority():
		return false // the last campaign's requests may still be queued on a saturated link
	case !g.mayLead() && g.core.Hard().Memory != consensus.Lost:
		return false
	case now < g.relayUntil-relayTime/2: // another member has just named a leader
		return false
	}
	up, _ := g.reachable()
	return up >= ring.Majority(g.core.Config().Voters())
}

func (g *group) campaign(now time.Duration) {
	if !g.mayCampaign(now) {
		return
	}
	cleared := g.isCleared(now)
	if !cleared {
		return
	}
	free := g.inquire(now)
	if !free {
		return
	}
	g.campaignAfter = now + campaignStep/2 + system.Below(campaignStep)
	if !g.core.Campaigning() {
		g.failedOver = g.core.Leader() != consensus.None
	}
	g.core.Campaign(now)
}

// handled updates the election timers after another replica's request q, and may amend the response a. mu is held.
func (g *group) handled(q *consensus.Request, a *consensus.Response, now time.Duration) {
	if q.Kind == consensus.Vote { // refresh the fitness now: the winner may hand over to this replica before the next tick
		g.core.Fitness = g.fitness(now)
	}
	switch {
	case q.Kind == consensus.Append && a.Term == q.Term:
		g.heard = now
		g.wantedUntil = 0
		if leader := g.core.Config().Members[q.From].Node; !g.Config.Up(leader) {
			g.relay, g.relayUntil = leader, now+consensus.LeaseTime // the router can reach it through other replicas
		}
		g.caughtUp = g.caughtUp || a.OK && q.Flags&consensus.Ready != 0 && a.Commit >= q.Commit
		g.campaignAfter = now + consensus.LeaseTime + time.Duration(g.place(g.core.Self()))*campaignStep
	case q.Kind == consensus.TakeOver:
		g.wantedUntil = now + g.set.leaderSilence()
		g.campaignAfter = now + campaignStep
		g.failedOver = false
	case q.Kind != consensus.PreVote && q.Kind != consensus.Vote:
	case a.OK && q.Kind == consensus.Vote:
		g.campaignAfter = now + g.set.electionTime()
	case a.OK && g.leadsRather(q, now):
		g.refuseAvoided(a, now)
	case a.OK && g.precedes(q.From) && q.Term > g.yieldedIn && !g.core.Candidate():
		// Withdraw in favour of the preferred candidate, since two would split the vote. Do so only once for each term,
		// since that candidate may be unable to win.
		g.core.StepDown()
		g.yieldedIn = q.Term
		g.campaignAfter = max(g.campaignAfter, now+g.set.electionTime()/2)
	case a.Leader == consensus.None:
		if g.core.AheadOf(q) {
			g.wantLeader(now) // the candidate's log is behind this one, so it may be unable to win
		}
	case a.Leader != g.core.Self() && (a.Leader != g.core.Leader() || !g.Config.Up(g.core.Config().Members[a.Leader].Node)):
		a.Leader = consensus.None // name no leader to which this replica could not forward the candidate's requests
	}
}

// takeOverRefused makes a former leader campaign again at once, when its chosen successor has refused to take over, as
// just after a change of the group's members. The other voters still honour this replica's lease, so no other candidate
// could win yet. mu is held.
func (g *group) takeOverRefused(term uint64, now time.Duration) {
	if g.core.Hard().Term == term && g.core.Fitness != consensus.Unfit && !g.core.Campaigning() {
		g.campaignAfter = now
		g.wantedUntil = now + g.set.leaderSilence()
		g.campaign(now)
	}
}

// leadershipChanged resets the leader's state when this replica begins or ceases to lead. It fails the requests that
// were waiting under its old leadership, and appends their replies to due. mu is held.
func (g *group) leadershipChanged(due []waiter, now time.Duration) []waiter {
	due = g.waiters.takeDeposed(due)
	g.heard = now
	g.handOverDue = false
	g.lagging = nil
	g.missed.forget(&g.set.missedBytes)
	g.term.end()
	if duty := g.v.Duty(); duty != nil {
		duty.LeadChanged(slot.Loss{Cause: slot.LeaderChanged})
	}
	switch handingOver := g.handOverAt > 0 && now < g.handOverAt+g.set.successorWait(); {
	case g.core.Leads():
		g.wantedUntil = 0
		g.set.counts.elections.Add(1)
		if g.core.WonAfterLoss() {
			g.NoteLoss(g.v.ID, "too few replicas have their logs")
		}
		if handingOver { // re-elected after a failed hand-over: delay the next, so that the successor can recover
			g.handOverAt = now
		}
	case handingOver:
		g.campaignAfter = now + g.set.electionTime()
	}
	return due
}
