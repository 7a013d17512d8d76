package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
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
		RunE: func(cmd *cobra.Command, _ []string) error {
			api, err := a.API()
			if err != nil {
				return err
			}
			view, err := transfers(cmd.Context(), api)
			if err != nil {
				return err
			}
			if ended {
				return a.printEnded(view)
			}
			if a.JSON() {
				return a.PrintJSON(view)
			}
			return a.printTransfers(view)
		},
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
		if err := base.PrintTable(a.Out, "PARTITION SLOT SERVICE KIND FROM TO PHASE RECORDS BYTES DONE SPEED LEFT", transferRows(v.Active),
			"SLOT", "RECORDS", "SERVICE", "SPEED", "KIND", "BYTES", "PHASE"); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(a.Out, transfersLine(&v))
	return err
}

// printEnded prints the transfers that have ended, the newest last.
func (a *app) printEnded(view admin.TransfersView) error {
	if a.JSON() {
		return a.PrintJSON(view.Ended)
	}
	var rows [][]string
	for _, e := range slices.Backward(view.Ended) {
		rows = append(rows, []string{
			e.Session, strconv.Itoa(e.Partition), strconv.Itoa(e.Slot), e.Kind, base.Dash(e.From), base.Dash(e.To), e.Outcome,
			strconv.FormatInt(e.Records, 10), base.Size(e.Bytes), fmt.Sprintf("%.2f s", e.Seconds), base.Dash(e.Reason),
		})
	}
	return base.PrintTable(a.Out, "SESSION PARTITION SLOT KIND FROM TO OUTCOME RECORDS BYTES TOOK REASON", rows,
		"SESSION", "SLOT", "RECORDS", "KIND", "BYTES")
}

// transfersLine sums the transfers up, with the progress of the whole change if there is one.
func transfersLine(v *admin.TransfersView) string {
	return base.MovingLine(admin.MovingView{Active: len(v.Active), Waiting: v.Waiting}, v.Change)
}

func transferRows(active []admin.TransferView) [][]string {
	var rows [][]string
	for _, t := range active {
		left := "-"
		if t.ETAS > 0 {
			left = (time.Duration(t.ETAS) * time.Second).String()
		}
		rows = append(rows, []string{
			strconv.Itoa(t.Partition), strconv.Itoa(t.Slot), base.Dash(t.Service), t.Kind, base.Dash(t.From), base.Dash(t.To), t.Phase,
			strconv.FormatInt(t.Records, 10), base.Size(t.Bytes), fmt.Sprintf("%s %5.1f%%", base.Gauge(t.Percent), t.Percent), base.Size(t.BytesPerS) + "/s", left,
		})
	}
	return rows
}
