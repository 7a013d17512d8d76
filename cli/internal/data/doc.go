// Package data has the commands for keys and buckets: call, kv, bucket and explain.
package data

import (
	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
)

type app struct{ *base.App }

// Commands returns this package's commands.
func Commands(shared *base.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{a.callCommand(), a.workflowCommand(), a.kvCommand(), a.bucketCommand(), a.Watchable(a.explainCommand())}
}
