package backups

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/platform/system"
)

func (a *app) standbyWait() *cobra.Command {
	var limit time.Duration
	cmd := &cobra.Command{
		Use:   "wait",
		Short: "Wait until this standby has all that its primary has acknowledged so far",
		Long: `Wait until this cluster is a standby that has imported every write made before this command began. If the primary
was demoted, wait for its last write. If the primary is idle, the wait can take up to 30 s.`,
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, _ []string) error {
			view, err := awaitCaughtUp(ctx, new(backupFlags).client(api, new(base.Progress)), limit)
			if err != nil {
				return err
			}
			return a.Done(view.Summary(), view)
		}),
	}
	base.DurationFlag(cmd, &limit, "wait-timeout", time.Hour, "how long to wait")
	return cmd
}

func awaitCaughtUp(ctx context.Context, client *backupclient.Client, limit time.Duration) (admin.StandbyView, error) {
	var wanted time.Time // by the cluster's clock
	for deadline := time.Now().Add(limit); ; {
		view, err := client.Standby(ctx)
		if err == nil && staysNoStandby(&view) {
			view, err = client.ConfirmedStandby(ctx)
		}
		if err != nil {
			return view, err
		}
		if wanted.IsZero() {
			wanted = view.Time
		}
		switch {
		case view.Role == admin.IsStandby && len(view.Lacks) == 0 && (view.Applied.End || !view.Applied.Time.Before(wanted)):
			return view, nil
		case staysNoStandby(&view):
			return view, base.Failf(base.ExitRefused, "give the endpoint of the standby", "this cluster is no standby: it is %s", view.Summary())
		case !time.Now().Before(deadline):
			hint := view.Advice
			if hint == "" {
				hint = "see that the importer runs here, and the archiver at the primary"
			}
			return view, &base.Failure{Code: base.ExitTimeout, Hint: hint, Err: fmt.Errorf("not caught up after %s: %s", limit, view.Summary())}
		case !system.Sleep(ctx, 250*time.Millisecond):
			return view, ctx.Err()
		}
	}
}

// staysNoStandby reports whether no importer can make the cluster a standby.
func staysNoStandby(view *admin.StandbyView) bool {
	return view.Role == admin.IsSuperseded || view.Rehearsal || view.Role == admin.IsPrimary && view.Archive != nil
}
