// Package cluster has the commands that show and change members, the ring, services, transfers and repairs.
package cluster

import (
	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
)

type app struct{ *base.App }

// Commands returns this package's commands.
func Commands(shared *base.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{
		a.pingCommand(), a.clusterCommand(), a.ringCommand(), a.nodeCommand(), a.serviceCommand(), a.repairCommand(),
		a.Watchable(a.transfersCommand()), a.repairsCommand(), a.Watchable(a.checkCommand()),
	}
}
