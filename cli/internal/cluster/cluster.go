package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

func (a *app) clusterCommand() *cobra.Command {
	return base.Group("cluster", "Inspect and change the cluster's membership", append(a.memberChanges(),
		a.Watchable(a.clusterStatus()), a.clusterMembers(), a.clusterCapabilities(), a.clusterRollbackCheck(),
		a.clusterInit(), a.clusterJoin(), a.clusterSet(), a.clusterPlan(), a.clusterCommit(), a.clusterClear(), a.clusterAcceptLoss(),
		a.clusterRotateGossipKey(),
	)...)
}

func (a *app) clusterMembers() *cobra.Command {
	return base.ShowCommand(a.App, "members", "List the members and their shares of the ring", "", "/v1/members", func(members []admin.MemberView) error {
		var rows base.Rows
		for _, m := range members {
			rows.Add(m.Name, m.ID, base.StatusText(&m), m.Up, m.Addr, base.Dash(m.HTTP), base.Dash(m.RESP), base.Dash(m.Zone), m.Weight, m.Owned, m.Slots,
				fmt.Sprintf("%d/%d", m.PendingOwned, m.PendingSlots), raftRole(&m), releaseText(&m))
		}
		return base.PrintTable(a.Out, "NAME ID STATUS UP ADDR HTTP RESP ZONE WEIGHT OWNED SLOTS PENDING RAFT RELEASE", rows,
			"ID", "RESP", "PENDING", "WEIGHT", "HTTP", "ZONE", "SLOTS")
	})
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
	return base.Command("rotate-gossip-key", "Replace the key that encrypts gossip, while the cluster runs", func(cmd *cobra.Command, _ []string) error {
		return a.Post(cmd.Context(), "/v1/cluster/rotate-gossip-key", struct{}{}, "the gossip key is rotated")
	})
}

func (a *app) clusterCapabilities() *cobra.Command {
	return base.ShowCommand(a.App, "capabilities", "Show the capabilities (versioned features) in use, and which members hold them back",
		"", "/v1/capabilities", func(list []admin.CapabilityView) error {
			var rows base.Rows
			for _, k := range list {
				var can []string
				for name, version := range k.Members {
					can = append(can, fmt.Sprintf("%s:%d", name, version))
				}
				slices.Sort(can)
				rows.Add(k.Name, k.InUse, k.Common, k.Lasting, base.Dash(strings.Join(k.HeldBackBy, ",")), strings.Join(can, ","))
			}
			return base.PrintTable(a.Out, "NAME IN-USE COMMON LASTING HELD-BACK-BY MEMBERS", rows, "MEMBERS")
		})
}
