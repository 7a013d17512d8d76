package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/cli/base"
)

func (a *app) clusterCapabilities() *cobra.Command {
	return base.ShowCommand(a.App, "capabilities", "Show the capabilities in use, and which members hold them back",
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
