package view

import (
	"context"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node/slowness"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
)

// SlownessCapability marks the members that compare their pace with that of their peers.
const SlownessCapability = "slowness"

// peersAsked is the number of members that a node compares itself with.
const peersAsked = 8

// PeerPaces asks some live members for their pace, those of this node's zone first.
func (v *View) PeerPaces(ctx context.Context) []slowness.Pace {
	c, err := v.node.Cluster()
	if err != nil {
		return nil
	}
	st := c.Meta.State()
	self, _ := st.Member(c.Self.ID)
	var near, far []metadata.Member
	for _, i := range system.Choices.Rand().Perm(len(st.Members)) {
		switch m := st.Members[i]; {
		case m.ID == self.ID || m.Gone() || m.Staged || !c.Live.Up(m.ID) || m.Can(SlownessCapability) < 1:
		case m.Zone == self.Zone:
			near = append(near, m)
		default:
			far = append(far, m)
		}
	}
	asked := slices.Concat(near, far)
	paces, _ := AskMembers[slowness.Pace](ctx, v.Report, c, asked[:min(len(asked), peersAsked)], Question{What: "pace"})
	return slices.Collect(maps.Values(paces))
}

// slowView describes why m is slow; nil if it is not.
func slowView(m *metadata.Member) *admin.SlowView {
	s := m.Slowness()
	if s.Cause == "" {
		return nil
	}
	help := "other nodes lead and coordinate in its place until it has recovered; "
	if !s.Avoided {
		help = "requests still wait for it, because too many nodes are avoided already; "
	}
	about := slowness.Finding{Cause: s.Cause, Own: s.Own, Peers: s.Peers}.String()
	return &admin.SlowView{Cause: s.Cause, About: about, Avoided: s.Avoided, Help: help + slowHelp[s.Cause]}
}

// slowHelp says where to look, by cause.
var slowHelp = map[string]string{
	slowness.Process: "look for a CPU limit, swapping or other busy processes on its machine",
	slowness.Disk:    "look at the health of its disk, and for other programs that use it",
	slowness.Link:    "look for packet loss and congestion on its network, or give it another zone if it is distant",
}

// slowness records that m has become slow, or is no longer.
func (s *survey) slowness(m *metadata.Member) {
	if slow := slowView(m); slow != nil {
		s.note("slow/"+string(m.ID), slow.Cause, warning("slow", m.Name, "%s is slow: %s", m.Name, slow.About))
	} else {
		s.note("slow/"+string(m.ID), "", info("slow", m.Name, "%s is no longer slow", m.Name))
	}
}

// paceMetrics are the figures by which this node is compared with its peers, and the result.
func (c *Cluster) paceMetrics() []admin.Metric {
	self, _ := c.Meta.State().Member(c.Self.ID)
	pace := c.Pace()
	found := self.Slowness()
	all := []admin.Metric{
		gauge("pace_stalled_ratio", "Share of the last seconds in which the process has not run.", pace.Stall.Seconds()/(pace.Stall.Seconds()+1)),
		gauge("pace_commit_seconds", "Latency of the commit log in the last seconds; 0 if little was written.", pace.Commit.Seconds()),
		gauge("pace_round_trip_seconds", "Median round trip to the other members in the last seconds.", pace.Trip.Seconds()),
		gauge("avoided", "1 while others lead and coordinate in place of this node, because it is slow or drains.", oneIf(self.Avoided())),
	}
	for _, cause := range []string{slowness.Process, slowness.Disk, slowness.Link} {
		m := gauge("slow", "1 while this node is much slower than its peers for that cause.", oneIf(found.Cause == cause))
		m.Labels = map[string]string{"cause": cause}
		all = append(all, m)
	}
	return all
}
