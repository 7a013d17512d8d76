// Package bench has the load generator, which can also check all answers.
package bench

import (
	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
)

type app struct{ *base.App }

// Commands returns this package's commands.
func Commands(shared *base.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{a.benchCommand()}
}
