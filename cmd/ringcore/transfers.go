package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
)

func (a *app) transfersCommand() *cobra.Command {
	var ended bool
	cmd := &cobra.Command{
		Use:   "transfers",
		Short: "List the running transfers",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			api, err := a.api()
			if err != nil {
				return err
			}
			if ended {
				return a.transfersEnded(cmd.Context(), api)
			}
			view, err := transfers(cmd.Context(), api)
			if err != nil {
				return err
			}
			if a.json() {
				return a.printJSON(view)
			}
			return a.printTransfers(view)
		},
	}
	cmd.Flags().BoolVar(&ended, "ended", false, "list finished transfers, with durations and reasons for aborts")
	cmd.AddCommand(a.transfersSetCommand(), a.transfersAbortCommand())
	return cmd
}

func transfers(ctx context.Context, api *apiClient) (admin.TransfersView, error) {
	view := admin.TransfersView{Active: []admin.TransferView{}}
	err := api.get(ctx, "/v1/transfers", nil, &view)
	return view, err
}

func (a *app) printTransfers(v admin.TransfersView) error {
	if len(v.Active) > 0 {
		if err := printTable(a.out, "PARTITION SLOT SERVICE KIND FROM TO PHASE RECORDS BYTES DONE SPEED LEFT", transferRows(v.Active),
			"SLOT", "RECORDS", "SERVICE", "SPEED", "KIND", "BYTES", "PHASE"); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(a.out, transfersLine(&v))
	return err
}

// transfersLine sums the transfers up, with the progress of the whole change if there is one.
func transfersLine(v *admin.TransfersView) string {
	return movingLine(admin.MovingView{Active: len(v.Active), Waiting: v.Waiting}, v.Change)
}

// movingLine counts the transfers, and adds their progress. Older nodes send no change.
func movingLine(m admin.MovingView, c *admin.ChangeProgress) string {
	if c == nil {
		c = &admin.ChangeProgress{Percent: m.Percent, RecordsPerS: m.RecordsPer, BytesPerS: m.BytesPerS, ETAS: m.ETAS}
	}
	return fmt.Sprintf("%d active, %d waiting", m.Active, m.Waiting) + progressClauses(c)
}

// progressClauses describes a change. What blocks it comes first, since a terminal may cut the line.
func progressClauses(c *admin.ChangeProgress) (text string) {
	if c.WaitsFor != "" {
		text += "; waiting for " + c.WaitsFor
	}
	if c.Percent > 0 {
		text += fmt.Sprintf("; %.1f%% done", c.Percent)
	}
	if c.BytesPerS > 0 {
		text += fmt.Sprintf("; %d records/s, %s/s", c.RecordsPerS, size(c.BytesPerS))
	}
	if c.ETAS > 0 {
		text += fmt.Sprintf("; %s left", time.Duration(c.ETAS)*time.Second)
	}
	if c.TotalBytes > 0 {
		text += fmt.Sprintf("; %s of %s", size(c.Bytes), size(c.TotalBytes))
	}
	return text
}

func transferRows(active []admin.TransferView) [][]string {
	var rows [][]string
	for _, t := range active {
		left := "-"
		if t.ETAS > 0 {
			left = (time.Duration(t.ETAS) * time.Second).String()
		}
		rows = append(rows, []string{
			strconv.Itoa(t.Partition), strconv.Itoa(t.Slot), dash(t.Service), t.Kind, dash(t.From), dash(t.To), t.Phase,
			strconv.FormatInt(t.Records, 10), size(t.Bytes), fmt.Sprintf("%s %5.1f%%", gauge(t.Percent), t.Percent), size(t.BytesPerS) + "/s", left,
		})
	}
	return rows
}
