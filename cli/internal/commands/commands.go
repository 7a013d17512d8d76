package commands

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/access"
	"github.com/ringcore/ringcore/cli/internal/backups"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/bench"
	"github.com/ringcore/ringcore/cli/internal/cluster"
	"github.com/ringcore/ringcore/cli/internal/data"
	"github.com/ringcore/ringcore/cli/internal/observe"
	"github.com/ringcore/ringcore/cli/internal/scaffold"
	"github.com/ringcore/ringcore/cli/internal/serve"
)

// Root returns the top command, with all others below it.
func Root(a *base.App) *cobra.Command {
	return a.Root(slices.Concat(
		serve.Commands(a), access.Commands(a), data.Commands(a), cluster.Commands(a), backups.Commands(a),
		observe.Commands(a), bench.Commands(a), scaffold.Commands(a), []*cobra.Command{docsCommand(a)},
	)...)
}

// Run executes the command line args, and returns the exit code.
func Run(ctx context.Context, a *base.App, args []string) int { return a.Execute(ctx, Root(a), args) }
