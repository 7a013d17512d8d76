package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/cli/base"
)

func (a *app) transfersCommand() *cobra.Command {
	var ended bool
	cmd := &cobra.Command{
		Use:   "transfers",
		Short: "List the running transfers",
		Args:  cobra.NoArgs,
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, _ []string) error {
			view, err := transfers(ctx, api)
			if err != nil {
				return err
			}
			if ended {
				return a.printEnded(view)
			}
			return a.Print(view, func() error { return a.printTransfers(view) })
		}),
	}
	cmd.Flags().BoolVar(&ended, "ended", false, "list finished transfers, with durations and reasons for aborts")
	cmd.AddCommand(a.transfersSetCommand(), a.transfersAbortCommand())
	return cmd
}

func transfers(ctx context.Context, api *base.APIClient) (admin.TransfersView, error) {
	view := admin.TransfersView{Active: []admin.TransferView{}}
	err := api.Get(ctx, "/v1/transfers", nil, &view)
	return view, err
}

func (a *app) printTransfers(v admin.TransfersView) error {
	if len(v.Active) > 0 {
		var rows base.Rows
		for _, t := range v.Active {
			left := "-"
			if t.ETAS > 0 {
				left = (time.Duration(t.ETAS) * time.Second).String()
			}
			rows.Add(t.Partition, t.Slot, base.Dash(t.Service), t.Kind, base.Dash(t.From), base.Dash(t.To), t.Phase, t.Records, base.Size(t.Bytes),
				fmt.Sprintf("%s %5.1f%%", base.Gauge(t.Percent), t.Percent), base.Size(t.BytesPerS)+"/s", left)
		}
		if err := base.PrintTable(a.Out, "PARTITION SLOT SERVICE KIND FROM TO PHASE RECORDS BYTES DONE SPEED LEFT", rows,
			"SLOT", "RECORDS", "SERVICE", "SPEED", "KIND", "BYTES", "PHASE"); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(a.Out, transfersLine(&v))
	return err
}

// printEnded prints the transfers that have ended, the newest last.
func (a *app) printEnded(view admin.TransfersView) error {
	var rows base.Rows
	for _, e := range slices.Backward(view.Ended) {
		rows.Add(e.Session, e.Partition, e.Slot, e.Kind, base.Dash(e.From), base.Dash(e.To), e.Outcome, e.Records, base.Size(e.Bytes),
			fmt.Sprintf("%.2f s", e.Seconds), base.Dash(e.Reason))
	}
	return a.Table(view.Ended, "SESSION PARTITION SLOT KIND FROM TO OUTCOME RECORDS BYTES TOOK REASON", rows,
		"SESSION", "SLOT", "RECORDS", "KIND", "BYTES")
}

// transfersLine sums the transfers up, with the progress of the whole change if there is one.
func transfersLine(v *admin.TransfersView) string {
	return base.MovingLine(admin.MovingView{Active: len(v.Active), Waiting: v.Waiting}, v.Change)
}
