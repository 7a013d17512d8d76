package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/migrate"
)

func (a *app) serviceMigrate() *cobra.Command {
	return &cobra.Command{
		Use:   "migrate SERVICE",
		Short: "Rewrite a service's stored values in their current versions, without retired fields",
		Long: `Run this command once all nodes have the release with the new typed.Versioned or RetiredFields. One node rewrites
the states and the declared maps in the background, while the service stays online. The command ends when no
old value is left. If you interrupt it, the node continues, and it is safe to run the command again.
The command fails if the service stores values of an undeclared type, because those may still be old.`,
		Example: "  ringcore service migrate auction",
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, args []string) error {
			view, err := a.awaitMigration(ctx, api, args[0])
			if err != nil {
				return err
			}
			if err := a.Done(migrationSummary(&view), view); err != nil {
				return err
			}
			if view.State != migrate.Done {
				return base.Failf(base.ExitFailed, "what is rewritten stays so, and the command can be run again", "%s", view.Error)
			}
			return nil
		}),
	}
}

// awaitMigration polls with the request that begins a migration, so a node that has none takes over.
func (a *app) awaitMigration(ctx context.Context, api *base.APIClient, service string) (view admin.MigrationView, err error) {
	var req admin.MigrateRequest
	ask := func() error {
		view = admin.MigrationView{}
		return api.Post(ctx, "/v1/migrate/"+base.Segment(service), req, &view)
	}
	pause := system.Backoff{First: 100 * time.Millisecond, Limit: 2 * time.Second}
	for err = ask(); err == nil && view.State == migrate.Running; err = base.Retry(ctx, ask) {
		req.Since = cmp.Or(req.Since, view.Started)
		if view.Left > 0 {
			a.Note("rewritten: %d, left: %d", view.Rewritten, view.Left)
		}
		if !pause.Sleep(ctx) {
			return view, ctx.Err()
		}
	}
	return view, err
}

func migrationSummary(view *admin.MigrationView) string {
	switch {
	case view.State != migrate.Done:
		return strings.Join(append(view.Failures, fmt.Sprintf("rewritten: %d", view.Rewritten)), "\n")
	case len(view.Versions) == 0:
		return "nothing to rewrite: neither the state nor a declared map has a version after the first, or retired fields"
	}
	return fmt.Sprintf("rewritten: %d, and no old value is left (%s)", view.Rewritten, strings.Join(view.Versions, ", "))
}
