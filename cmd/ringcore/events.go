package main

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
)

func (a *app) eventsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "events",
		Short:   "Show the cluster's event log: failures, leaders, commits, moves, users",
		Example: "  ringcore events --since 8h\n  ringcore events --node n2 --kind down\n  ringcore events --watch -o json",
		Args:    cobra.NoArgs,
	}
	watch := addWatchFlags(cmd, followUsage)
	limit := cmd.Flags().Int("limit", 100, "how many of the latest entries to show")
	cmd.Flags().String("since", "", sinceUsage)
	cmd.Flags().String("node", "", "only events about this node")
	cmd.Flags().String("kind", "", "only events of this kind, such as down, leader or commit")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		query := queryOf(cmd, "limit", "since", "node", "kind")
		if !watch.on {
			return show(cmd.Context(), a, "/v1/cluster/events?"+query.Encode(), func(v admin.EventLogView) error {
				if len(v.Events) == *limit && !cmd.Flags().Changed("limit") {
					a.note("note: these are the latest %d events; --limit shows more", *limit)
				}
				return a.printEvents(&v)
			})
		}
		query.Set("limit", strconv.Itoa(admin.EventsKept))
		return followLog(cmd.Context(), a, watch, *limit, func() ([]admin.ClusterEvent, error) {
			var v admin.EventLogView
			err := a.get(cmd.Context(), "/v1/cluster/events", query, &v)
			slices.Reverse(v.Events)
			return v.Events, err
		}, func(e admin.ClusterEvent) string { return e.ID }, a.printEvent)
	}
	return cmd
}

const (
	followUsage = "print new entries until interrupted"
	sinceUsage  = "only what is newer than an age, such as 15m, or an RFC 3339 time"
)

// queryOf turns the named flags that are not empty into query parameters, which the node validates.
func queryOf(cmd *cobra.Command, flags ...string) url.Values {
	query := url.Values{}
	for _, name := range flags {
		if value := cmd.Flag(name).Value.String(); value != "" {
			query.Set(name, value)
		}
	}
	return query
}

func (a *app) printEvents(v *admin.EventLogView) error {
	var rows [][]string
	for _, e := range slices.Backward(v.Events) {
		rows = append(rows, []string{localTime(e.Time), e.Severity, e.Kind, e.Message})
	}
	if c := v.Change; c != nil {
		message := fmt.Sprintf("%d of %d transfers", c.Transfers, c.TotalTransfers) + progressClauses(c)
		rows = append(rows, []string{"now", "info", "moves", message})
	}
	return printTable(a.out, "TIME SEVERITY KIND MESSAGE", rows)
}

func (a *app) printEvent(e admin.ClusterEvent) error {
	fmt.Fprint(a.out, localTime(e.Time), "  ")
	return printStyled(a.out, stateStyle(e.Severity), fmt.Sprintf("%-8s", e.Severity), fmt.Sprintf("  %-7s  %s", e.Kind, shown(e.Message, "")))
}

// followLog prints the last entries of a log, then each new one once. fetch returns all that are
// kept, oldest first. As in other watches, only a terminal waits for a node that stops answering.
func followLog[T any](ctx context.Context, a *app, f *watchFlags, last int,
	fetch func() ([]T, error), id func(T) string, print func(T) error,
) error {
	if last < 0 {
		return usagef("pass --limit 0 to see only new entries", "the limit is %d", last)
	}
	if a.json() {
		print = func(entry T) error { return printJSONLine(a.out, entry) }
	}
	seen := map[string]bool{}
	var started, failing bool
	return f.poll(ctx, func() error {
		entries, err := fetch()
		if err != nil && (!started || !terminal(a.out) || ctx.Err() != nil) {
			return err
		}
		if err != nil && !failing {
			a.note("%v; retrying", err)
		}
		for i, entry := range entries {
			if !seen[id(entry)] && (started || i >= len(entries)-last) {
				if err := print(entry); err != nil {
					return err
				}
			}
			seen[id(entry)] = true
		}
		started, failing = true, err != nil
		return nil
	})
}
