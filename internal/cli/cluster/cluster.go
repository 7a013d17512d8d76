package cluster

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/cli/base"
)

func (a *app) clusterCommand() *cobra.Command {
	return base.Group("cluster", "Inspect and change the cluster's membership", append(a.memberChanges(),
		a.Watchable(a.clusterStatus()), a.clusterMembers(), a.clusterCapabilities(),
		a.clusterJoin(), a.clusterSet(), a.clusterPlan(), a.clusterCommit(), a.clusterClear(), a.clusterRotateGossipKey(),
	)...)
}

func (a *app) clusterMembers() *cobra.Command {
	return base.ShowCommand(a.App, "members", "List the members and their shares of the ring", "", "/v1/members", func(members []admin.MemberView) error {
		return base.PrintTable(a.Out, memberHeader, memberRows(members),
			"ID", "RESP", "PENDING", "WEIGHT", "HTTP", "ZONE", "SLOTS")
	})
}

const memberHeader = "NAME ID STATUS UP ADDR HTTP RESP ZONE WEIGHT OWNED SLOTS PENDING RAFT"

func memberRows(members []admin.MemberView) [][]string {
	var rows [][]string
	for _, m := range members {
		rows = append(rows, []string{
			m.Name, m.ID, base.StatusText(&m), base.Mark(m.Up), m.Addr, base.Dash(m.HTTP), base.Dash(m.RESP), base.Dash(m.Zone), strconv.Itoa(m.Weight),
			strconv.Itoa(m.Owned), strconv.Itoa(m.Slots), fmt.Sprintf("%d/%d", m.PendingOwned, m.PendingSlots), raftRole(&m),
		})
	}
	return rows
}

// raftRole is what a member is in raft's group.
func raftRole(m *admin.MemberView) string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "voter"
	}
	return "-"
}

func (a *app) clusterRotateGossipKey() *cobra.Command {
	return &cobra.Command{
		Use:   "rotate-gossip-key",
		Short: "Replace the key that encrypts gossip, while the cluster runs",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Post(cmd.Context(), "/v1/cluster/rotate-gossip-key", struct{}{}, "the gossip key is rotated")
		},
	}
}
