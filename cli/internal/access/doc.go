// Package access has the commands for certificates and users.
package access

import (
	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
)

type app struct{ *base.App }

// Commands returns this package's commands.
func Commands(shared *base.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{a.certsCommand(), a.userCommand()}
}
