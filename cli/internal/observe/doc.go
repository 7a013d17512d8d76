// Package observe has the commands that watch a cluster: top, events, traffic and debug.
package observe

import (
	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
)

type app struct{ *base.App }

// Commands returns this package's commands.
func Commands(shared *base.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{a.topCommand(), a.eventsCommand(), a.trafficCommand(), a.debugCommand()}
}
