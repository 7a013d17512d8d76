package observe

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

func (a *app) eventsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "events",
		Short:   "Show the cluster's event log: failures, leaders, commits, moves, users",
		Example: "  ringcore events --since 8h\n  ringcore events --node n2 --kind down\n  ringcore events --watch -o json",
	}
	watch := base.AddWatchFlags(cmd, base.FollowUsage)
	limit := cmd.Flags().Int("limit", 100, "how many of the latest entries to show")
	cmd.Flags().String("since", "", base.SinceUsage)
	cmd.Flags().String("node", "", "only events about this node")
	cmd.Flags().String("kind", "", "only events of this kind, such as down, leader or commit")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		query := base.QueryOf(cmd, "limit", "since", "node", "kind")
		if !watch.On {
			return base.Show(cmd.Context(), a.App, "/v1/cluster/events?"+query.Encode(), func(v admin.EventLogView) error {
				if len(v.Events) == *limit && !cmd.Flags().Changed("limit") {
					a.Note("note: these are the latest %d events; --limit shows more", *limit)
				}
				return a.printEvents(&v)
			})
		}
		query.Set("limit", strconv.Itoa(admin.EventsKept))
		return base.FollowLog(cmd.Context(), a.App, watch, *limit, func() ([]admin.ClusterEvent, error) {
			var v admin.EventLogView
			err := a.Get(cmd.Context(), "/v1/cluster/events", query, &v)
			slices.Reverse(v.Events)
			return v.Events, err
		}, func(e admin.ClusterEvent) string { return e.ID }, a.printEvent)
	}
	return cmd
}

func (a *app) printEvents(v *admin.EventLogView) error {
	var rows base.Rows
	for _, e := range slices.Backward(v.Events) {
		rows.Add(base.LocalTime(e.Time), e.Severity, e.Kind, e.Message)
	}
	if c := v.Change; c != nil {
		message := fmt.Sprintf("%d of %d transfers", c.Transfers, c.TotalTransfers) + base.ProgressClauses(c)
		rows.Add("now", "info", "moves", message)
	}
	return base.PrintTable(a.Out, "TIME SEVERITY KIND MESSAGE", rows)
}

func (a *app) printEvent(e admin.ClusterEvent) error {
	fmt.Fprint(a.Out, base.LocalTime(e.Time), "  ")
	return base.PrintStyled(a.Out, base.StateStyle(e.Severity), fmt.Sprintf("%-8s", e.Severity), fmt.Sprintf("  %-7s  %s", e.Kind, base.Printable(e.Message, "")))
}
