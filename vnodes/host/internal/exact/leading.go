package exact

import (
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// This file has what a service's Lead and WhileLeading change in a group.

// Leader returns the node that leads v's partition, as far as v knows; "" if it knows none.
func (*Groups) Leader(v *slot.Vnode) ring.NodeID {
	g := groupOf(v)
	if g == nil {
		return ""
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := g.core.Leader(); i != consensus.None {
		return g.core.Config().Members[i].Node
	}
	return ""
}

// KeepLease sends heartbeats if v leads while a voter is out of reach, and reports whether that is so. It must then be
// called again within a third of a lease.
//
// The heartbeats tell a leader that has been replaced. They also keep the other voters from electing the missing one, which
// looks for a leader if only its link to this node is broken. The two would otherwise depose each other in turn.
func (*Groups) KeepLease(v *slot.Vnode) (needed bool) {
	g := groupOf(v)
	g.mu.Lock()
	up, _ := g.reachable()
	needed = up < g.core.Config().Voters() || g.hasOneWayLink()
	g.mu.Unlock()
	if needed {
		g.advance(func() { g.core.Confirm(g.uptime() - consensus.LeaseTime/2) })
	}
	return needed
}

// resignTime is how long one request to resign holds. A leader that wants to hand over repeats it at each tick, so
// WhileLeading starts again by itself if the hand-over fails, or is no longer due.
const resignTime = 5 * idleTick / 2

// resign asks the vnode's WhileLeading to return, and reports whether a hand-over may begin. An unfit leader does not
// wait: either it serves badly, or whoever has marked it has waited already. mu is held.
func (g *group) resign() bool {
	duty := g.v.Duty()
	return duty == nil || duty.Resign(resignTime) || g.core.Fitness == consensus.Unfit
}

// A replica whose Lead keeps failing is unfit to lead, for a pause that doubles with each term in which that happens. It can
// only find out whether it has recovered by leading again. If Lead fails on all replicas, they would pass the lead round for
// ever. So after maxRounds terms a replica stays unfit until the log has a new write, which shows that another one serves.

const (
	failuresToGiveWay = 2
	maxRounds         = 3
)

var setbackPauses = system.Backoff{First: 5 * time.Second, Limit: time.Minute}

// setback is a replica's series of failures of Lead. The zero value is none.
type setback struct {
	failures int
	rounds   int           // the terms in which it has given way
	term     uint64        // the last of those
	until    time.Duration // the end of the pause
	logTime  uint64        // of the log's last entry, at the last failure
}

// NoteLead implements slot.LeadJudge.
func (g *group) NoteLead(err error) (pause time.Duration) {
	g.advance(func() {
		s := &g.setback
		if err == nil {
			*s = setback{}
			return
		}
		s.failures++
		if s.failures < failuresToGiveWay {
			return
		}
		if term := g.core.Hard().Term; term != s.term {
			s.term = term
			s.rounds++
		}
		pause = setbackPauses.Delay(s.rounds - 1)
		s.until = g.uptime() + pause
		s.logTime = g.core.Last().Time
		g.core.Fitness = consensus.Unfit
	})
	return pause
}

// leadFails reports whether the replica is unfit because of its Lead. mu is held.
func (g *group) leadFails(now time.Duration) bool {
	s := &g.setback
	nobodyServes := s.rounds > maxRounds && g.core.Last().Time == s.logTime
	return now < s.until || nobodyServes
}

var _ slot.LeadJudge = (*group)(nil)
