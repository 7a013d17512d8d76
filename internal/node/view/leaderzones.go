package view

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node/leaderzones"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// hashWithLeaderZones is the hash of a plan in which leader zones are staged.
func hashWithLeaderZones(st *metadata.State, zones []string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %s %q", st.ClusterID, st.Roster, st.PlanBasis(), zones))
	return hex.EncodeToString(sum[:12])
}

// planLeaderZones adds the staged leader zones to a plan, and what the plan means for the zones.
func planLeaderZones(pv *admin.PlanView, st *metadata.State) {
	zones := leaderzones.Read(st).Committed.Zones
	if staged := leaderzones.Staged(st); staged.Given() {
		zones = append([]string{}, staged.Zones...) // never null in JSON
		pv.Changes = append(pv.Changes, admin.PlanChange{Kind: "leader-zones", LeaderZones: &zones, About: leaderzones.Words(zones)})
	}
	pv.Warnings = append(pv.Warnings, leaderzones.Warnings(st, st.Plan, zones)...)
}

func addLeaderZones(s *admin.StatusView, st *metadata.State) {
	s.LeaderZones = leaderzones.Read(st).Committed.Zones
	if staged := leaderzones.Staged(st); staged.Given() {
		s.Staged = append(s.Staged, leaderzones.Words(staged.Zones))
	}
}

// isPreferredLeader reports whether this node leads p of a service with n replicas when all nodes are well.
func (c *Cluster) isPreferredLeader(st *metadata.State, p ring.Partition, n int) bool {
	replicas := st.Ring.Replicas(p, n)
	first := c.LeaderZones.Order(st).Slots(p, replicas)[0]
	return replicas[first].Node == c.Self.ID
}
