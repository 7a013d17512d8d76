package main

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
)

// logEntriesKept is how much of its log a node keeps for the API.
const logEntriesKept = "1000"

func (a *app) nodeLog() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "log NODE",
		Aliases: []string{"logs"},
		Short:   "Print the end of a node's log",
		Args:    cobra.ExactArgs(1),
	}
	watch := addWatchFlags(cmd, followUsage)
	limit := cmd.Flags().Int("limit", 100, "how many of the latest entries to show")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path := "/v1/nodes/" + segment(args[0]) + "/log?limit="
		if watch.on {
			return followLog(cmd.Context(), a, watch, *limit, func() ([]admin.LogEntry, error) {
				var v admin.NodeLogView
				err := a.get(cmd.Context(), path+logEntriesKept, nil, &v)
				return v.Entries, err
			}, logEntryID, a.printLogEntry)
		}
		return show(cmd.Context(), a, path+strconv.Itoa(*limit), func(v admin.NodeLogView) error {
			for _, e := range v.Entries {
				if err := a.printLogEntry(e); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return cmd
}

// logEntryID includes the time, because sequence numbers start again when a node does.
func logEntryID(e admin.LogEntry) string { return fmt.Sprint(e.Seq, e.Time.UnixNano()) }

func (a *app) printLogEntry(e admin.LogEntry) error {
	line := " " + e.Message
	for _, attr := range e.Attrs {
		if strings.ContainsAny(attr.Value, ` "=`) {
			attr.Value = strconv.Quote(attr.Value)
		}
		line += " " + attr.Key + "=" + attr.Value
	}
	fmt.Fprint(a.out, localTime(e.Time), " ")
	return printStyled(a.out, stateStyle(e.Level), e.Level, shown(line, ""))
}

func (a *app) nodeHistory() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "history NODE",
		Short: "Show up to an hour of a node's load, latency and resources, newest first",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := queryOf(cmd, "since")
			query.Set("node", args[0])
			return show(cmd.Context(), a, "/v1/history?"+query.Encode(), a.printHistory)
		},
	}
	cmd.Flags().String("since", "5m", sinceUsage)
	return cmd
}

func (a *app) printHistory(v admin.HistoryView) error {
	a.noteSilent(v.Silent)
	var rows [][]string
	for _, node := range v.Nodes {
		for _, s := range slices.Backward(node.Samples) {
			rows = append(rows, []string{
				s.At.Local().Format(time.TimeOnly), rateText(s.ReadsPerS), rateText(s.WritesPerS), rateText(s.ErrorsPerS),
				latencyText(s.P50US), latencyText(s.P99US), strconv.FormatInt(s.Queue, 10),
				fmt.Sprintf("%.0f%%", 100*s.CPU), size(s.Memory), size(s.DiskFree),
			})
		}
	}
	return printTable(a.out, "TIME READS/S WRITES/S ERRORS/S P50 P99 QUEUE CPU MEMORY DISK-FREE", rows, "P50", "DISK-FREE")
}

func latencyText(microseconds int64) string {
	if microseconds == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2fms", float64(microseconds)/1000)
}

func (a *app) nodeVnodes() *cobra.Command {
	return &cobra.Command{
		Use:   "vnodes NODE",
		Short: "List a node's vnodes, with their states, queues and sizes",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return show(cmd.Context(), a, "/v1/vnodes?node="+url.QueryEscape(args[0]), a.printVnodes)
		},
	}
}

func (a *app) printVnodes(view admin.VnodesView) error {
	a.noteSilent(view.Silent)
	var rows [][]string
	for _, v := range view.Vnodes {
		records, bytes := "-", "-"
		if v.Records != nil && v.Bytes != nil {
			records, bytes = strconv.FormatInt(*v.Records, 10), size(*v.Bytes)
		}
		rows = append(rows, []string{
			v.Service, strconv.Itoa(v.Partition), slotText(v.Slot, v.For), vnodeState(v.State, v.Consensus), strconv.Itoa(v.Queue),
			latencyText(v.LatencyUS), records, bytes, dash(v.Reason),
		})
	}
	return printTable(a.out, "SERVICE PARTITION SLOT STATE QUEUE LATENCY RECORDS SIZE REASON", rows, "SLOT", "SIZE", "LATENCY")
}
