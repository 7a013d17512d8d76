package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

func (a *app) clusterAcceptLoss() *cobra.Command {
	var yes bool
	var id string
	cmd := &cobra.Command{
		Use:   "accept-loss",
		Short: "Let partitions go on although too many of their replicas have lost their records",
		Long: `A partition waits if so many of its replicas have damaged, missing or old records that the others may lack
acknowledged writes: two of three, for example. If a volume is merely not mounted, mount it and restart
its node instead, and nothing is lost.

This command lists those partitions, and what may be gone. With --yes they go on with all records that
can still be read. That cannot be undone, and covers no later loss. A standby does not import
the lost records again, so replace it by a new one instead. A watcher of an affected bucket
may skip changes if it goes on from its position, so start it again without one.`,
		Example: "  ringcore cluster accept-loss\n  ringcore cluster accept-loss --yes",
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, _ []string) error {
			var view admin.LossesView
			if err := api.Get(ctx, "/v1/cluster/losses", nil, &view); err != nil {
				return err
			}
			if len(view.Losses) == 0 {
				return a.Done("no partition waits for a loss to be accepted; ringcore cluster status says what else it may wait for", view)
			}
			if yes {
				if id == "" {
					id = view.ID
				}
				if err := api.Post(ctx, "/v1/cluster/accept-loss", admin.AcceptLossRequest{ID: id}, &view); err != nil {
					return err
				}
			}
			if err := a.printLosses(&view); err != nil {
				return err
			}
			if !yes {
				hint := "if those records cannot be put back, run ringcore cluster accept-loss --yes --id " + view.ID
				return base.Failf(base.ExitRefused, hint, "the loss was not accepted yet")
			}
			a.Note("the loss is accepted, and the partitions are being rebuilt; a backup may have what is gone: see ringcore restore --help")
			return nil
		}),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that the lost records are given up")
	cmd.Flags().StringVar(&id, "id", "", "with --yes: accept only if the losses are still those that were listed with this id")
	return cmd
}

func (a *app) printLosses(view *admin.LossesView) error {
	var rows base.Rows
	for _, x := range view.Losses {
		gone := "all records that cannot be read"
		if len(x.Kept) > 0 {
			gone = "writes that did not reach " + strings.Join(x.Kept, " or ")
		}
		rows.Add(x.Service, strings.Join(x.Lost, ","), gone, strings.Trim(fmt.Sprint(x.Partitions), "[]"))
	}
	return a.Table(view, "SERVICE LOST-ON MAY-BE-GONE PARTITIONS", rows)
}
