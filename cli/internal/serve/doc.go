// Package serve has the commands that run nodes or work on their files: start, dev, config and recover. It also sets up
// the process of a node: signals, heap and log.
package serve

import (
	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
)

type app struct{ *base.App }

// Commands returns this package's commands.
func Commands(shared *base.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{a.startCommand(), a.devCommand(), a.recoverCommand(), a.configCommand()}
}
