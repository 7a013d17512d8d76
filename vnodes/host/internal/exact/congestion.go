package exact

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// A follower behind a saturated link hears nothing from its leader, although that is healthy. In an idle group the
// leader's lease has expired, so the other followers would elect the badly connected one. These rules prevent that:
//
//   - a follower asks its leader before it campaigns, unless that node is silent;
//   - a voter that could lead as well does not support a candidate that is avoided as slow or draining;
//   - a leader keeps back the entries for a full link while the other voters commit them;
//   - if it needs that link, commands wait for room on it; see links.go in package slot.

// inquiry is a follower's question whether its last leader still leads. It is a pre-vote that goes to that leader
// alone, and belongs to no election.
type inquiry struct {
	state  inquiryState
	leader int
	term   uint64
	at     time.Duration // when the answer came, or the question failed
}

type inquiryState uint8

const (
	noInquiry inquiryState = iota
	inquiryDue
	inquirySent
	leaderStays
	leaderGone // it has denied that it leads, is unfit, or has got the question and not answered
)

// lastLeader returns the other member that has led this term, or may have; else consensus.None. mu is held.
func (g *group) lastLeader() int {
	if leader := g.core.Leader(); g.v.Duty() != nil && leader != consensus.None && leader != g.core.Self() {
		return leader // also one that has not had this replica's vote: deposing it would interrupt its WhileLeading
	}
	if vote := g.core.Hard().Vote; vote != g.Node { // unlike the known leader, the vote survives a restart
		return g.core.Config().Index(vote)
	}
	return consensus.None
}

// inquire reports whether this replica may campaign, as far as its last leader is concerned: that leader is
// unreachable, or has just been found not to lead. Otherwise it schedules an inquiry to that leader. mu is held.
func (g *group) inquire(now time.Duration) (free bool) {
	leader, hard, q := g.lastLeader(), g.core.Hard(), &g.inquiry
	if leader == consensus.None || g.core.Self() == consensus.None || hard.Memory == consensus.Lost {
		return true
	}
	node := g.core.Config().Members[leader].Node
	current := q.term == hard.Term && q.at >= g.heard
	switch {
	case !g.Config.Mutual(node), !g.set.trips().Flow(node).Live():
		return true
	case q.state == leaderGone && current && now < q.at+g.set.leaderSilence():
		return true
	case q.state != inquirySent:
		*q = inquiry{state: inquiryDue, leader: leader, term: hard.Term}
	}
	return false
}

// takeInquiry returns the question that is due, and whom it is for; nil if there is none. mu is held.
func (g *group) takeInquiry() *consensus.Envelope {
	if g.inquiry.state != inquiryDue {
		return nil
	}
	if g.core.Self() == consensus.None || g.lastLeader() != g.inquiry.leader {
		g.inquiry = inquiry{}
		return nil
	}
	g.inquiry.state = inquirySent
	last := g.core.Last()
	return &consensus.Envelope{To: g.inquiry.leader, Request: consensus.Request{
		Kind: consensus.PreVote, From: g.core.Self(), Gen: g.core.Config().Gen, Term: g.inquiry.term + 1, Index: last.Index, LogTerm: last.Term,
	}}
}

// sendInquiry asks the last leader whether it still leads, which also makes it send a heartbeat. The timeout begins
// when the question has arrived there, so time on a saturated link does not count.
func (g *group) sendInquiry(to ring.NodeID, e consensus.Envelope) {
	g.Config.Sender.Send(to, g.header(e.Gen, 0), e.Encode(), time.Now().Add(g.set.electionTime()), func(f wire.Frame, err error) {
		var a consensus.Response
		answered := err == nil && f.Code == wire.OK && a.Parse(f.Body) == nil
		g.advance(func() {
			now := g.uptime()
			g.inquiry.at = now
			if answered && a.Leader == e.To && a.Fitness != consensus.Unfit {
				g.inquiry.state = leaderStays
				g.received(to, &e, &a)
				return
			}
			g.inquiry.state = leaderGone
			if now < g.wantedUntil {
				g.campaign(now)
			}
		})
	})
}

// leadsRather reports whether this replica should lead instead of the sender of a pre-vote, and can win as well. It should
// if that node is slow and this one is fit. If that node drains, it is enough that this one is not unfit. mu is held.
func (g *group) leadsRather(q *consensus.Request, now time.Duration) bool {
	c, hard, last := g.core.Config(), g.core.Hard(), g.core.Last()
	sameLog := last.Index == q.Index && last.Term == q.LogTerm
	canWin := sameLog && g.core.Self() < c.Voters() && hard.Memory == consensus.Intact && hard.Settled >= c.Forced
	switch {
	case !canWin, g.Config.Avoided(g.Node):
		return false
	case g.drains(q.From):
		return g.fitness(now) != consensus.Unfit
	}
	return g.Config.Avoided(c.Members[q.From].Node) && g.fitness(now) == consensus.Fit
}

// refuseAvoided refuses a pre-vote for which leadsRather holds. It names the present leader if that is known to be well,
// and otherwise campaigns. mu is held.
func (g *group) refuseAvoided(a *consensus.Response, now time.Duration) {
	a.OK = false
	if g.inquiry.state == leaderStays && now < g.relayUntil {
		a.Leader = g.core.Leader()
	}
	g.wantLeader(now)
}

// hasClearMajority reports whether a majority of the voters is up, and not behind a full link. Of a leader's followers,
// only those count whose appends are not failing. mu is held.
func (g *group) hasClearMajority() bool {
	c, voters := g.core.Config(), 0
	for i, m := range c.Members[:c.Voters()] {
		failing := g.core.Leads() && g.core.Follower(i).Failing
		if i == g.core.Self() || g.Config.Up(m.Node) && !failing && !g.set.trips().Flow(m.Node).Full() {
			voters++
		}
	}
	return voters >= ring.Majority(c.Voters())
}

// Ready implements slot.Log.
func (g *group) Ready() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.core.Ready()
}

// Receivers implements slot.Log. It returns the followers over whose links a new entry can be committed. Those that are
// not being sent entries at present are included only if the others are too few: their links look free, but commit
// nothing.
func (g *group) Receivers(needed int) []ring.NodeID {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.core.Ready() {
		return nil
	}
	var streaming, others []ring.NodeID
	c := g.core.Config()
	for i, m := range c.Members[:c.Voters()] {
		switch {
		case i == g.core.Self(), !g.Config.Up(m.Node):
		case g.core.Streams(i):
			streaming = append(streaming, m.Node)
		default:
			others = append(others, m.Node)
		}
	}
	if len(streaming) < needed {
		return append(streaming, others...)
	}
	return streaming
}

// hasMajorityWithout reports whether this leader can commit without the nodes for which leftOut is true. Only followers
// that are being sent its entries count. mu is held.
func (g *group) hasMajorityWithout(leftOut func(ring.NodeID) bool) bool {
	c, voters := g.core.Config(), 0
	for i, m := range c.Members[:c.Voters()] {
		if i == g.core.Self() || g.Config.Up(m.Node) && g.core.Streams(i) && !leftOut(m.Node) {
			voters++
		}
	}
	return voters >= ring.Majority(c.Voters())
}

// waitsForLink reports whether to hold back q's entries, because the link to the follower is saturated and the others
// can commit without it. The follower gets heartbeats meanwhile, and other requests to its node need not queue behind
// the entries.
func (g *group) waitsForLink(to ring.NodeID, q *consensus.Request) bool {
	if len(q.Entries) == 0 {
		return false
	}
	flow, committed := g.set.trips().Flow(to), q.Index < q.Commit
	behind := flow.Outrun()
	if committed {
		behind = flow.Full()
	}
	if !behind {
		return false
	}
	leftOut := func(node ring.NodeID) bool { return node == to || g.set.trips().Flow(node).Outrun() }
	g.mu.Lock()
	defer g.mu.Unlock()
	voters := g.core.Config().Voters()
	needsAll := slices.ContainsFunc(g.waiters, func(w waiter) bool { return w.exceedsMajority(voters) })
	stalled := g.uptime()-g.set.leaderSilence() > g.waiters.stallsAt()
	return g.core.Ready() && !g.core.HandingOver() && !needsAll && !stalled && g.hasMajorityWithout(leftOut)
}
