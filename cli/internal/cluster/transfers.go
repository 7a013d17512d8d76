package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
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
	if v.Resize != nil {
		return strings.Join(append([]string{"resize " + v.Resize.About}, v.Resize.Waits...), "; ")
	}
	return base.MovingLine(admin.MovingView{Active: len(v.Active), Waiting: v.Waiting}, v.Change)
}

// limitFlags are the flags of transfers set.
type limitFlags struct {
	req             admin.LimitsRequest
	rateIn, rateOut string
}

func (a *app) transfersSetCommand() *cobra.Command {
	f := &limitFlags{}
	cmd := &cobra.Command{
		Use:   "set",
		Short: "Set the concurrency and rate limits of transfers; without flags, show them",
		Long: `Set the concurrency and rate limits of transfers, for the cluster or one node. The limits persist in
the cluster's metadata. Running transfers continue at the new rate.`,
		Example: "  ringcore transfers set --in 4 --out 4\n  ringcore transfers set --rate-out 20MiB --node n2\n  ringcore transfers set --rate-in none\n  ringcore transfers set --node n2 --reset",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.check(cmd.Flags().Changed); err != nil {
				return err
			}
			var view admin.LimitsView
			var err error
			if f.req == (admin.LimitsRequest{}) {
				err = a.Get(cmd.Context(), "/v1/transfers/limits", nil, &view)
			} else {
				err = a.Call(cmd.Context(), http.MethodPost, "/v1/transfers/limits", f.req, &view)
			}
			if err != nil {
				return err
			}
			return a.printLimits(&view)
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&f.req.Node, "node", "", "override the cluster's limits for this node")
	fl.IntVar(&f.req.In, "in", 0, "transfers that a node receives at a time")
	fl.IntVar(&f.req.Out, "out", 0, "transfers that a node sends at a time")
	fl.IntVar(&f.req.Pair, "pair", 0, "transfers from one node to one other at a time")
	fl.StringVar(&f.rateIn, "rate-in", "", "bytes that a node receives in a second, as 20MiB, or none for no limit")
	fl.StringVar(&f.rateOut, "rate-out", "", "bytes that a node sends in a second")
	fl.BoolVar(&f.req.Reset, "reset", false, "return to the defaults or, with --node, to the cluster's limits")
	return cmd
}

// check reads the flags that are numbers of bytes, and refuses what is no limit.
func (f *limitFlags) check(changed func(flag string) bool) error {
	if err := cmp.Or(parseLimit("rate-in", f.rateIn, &f.req.BytesIn), parseLimit("rate-out", f.rateOut, &f.req.BytesOut)); err != nil {
		return err
	}
	for name, zero := range map[string]bool{
		"in": f.req.In == 0, "out": f.req.Out == 0, "pair": f.req.Pair == 0, "rate-in": f.req.BytesIn == 0, "rate-out": f.req.BytesOut == 0,
	} {
		if zero && changed(name) {
			return base.Usagef("", "--%s 0: give a number; --reset brings the default back", name)
		}
	}
	return nil
}

// parseLimit reads a flag that is a number of bytes in a second, or none.
func parseLimit(flag, text string, to *int64) (err error) {
	if text == "none" {
		*to = -1
	} else if *to, err = base.ParseRate(text); err != nil {
		return base.Usagef("", "--%s: %w", flag, err)
	}
	return nil
}

func (a *app) printLimits(v *admin.LimitsView) error {
	rows := [][]string{limitRow("cluster", v.Limits)}
	for _, name := range slices.Sorted(maps.Keys(v.Nodes)) {
		rows = append(rows, limitRow(name, v.Nodes[name]))
	}
	return a.Table(v, "NODE IN OUT PAIR RATE-IN RATE-OUT", rows)
}

func limitRow(name string, l admin.Limits) []string {
	count := func(n int) string {
		if n == 0 {
			return "-"
		}
		return strconv.Itoa(n)
	}
	rate := func(n int64) string {
		switch n {
		case 0:
			return "-"
		case -1:
			return "none"
		}
		return base.Size(n) + "/s"
	}
	return []string{name, count(l.In), count(l.Out), count(l.Pair), rate(l.BytesIn), rate(l.BytesOut)}
}

func (a *app) transfersAbortCommand() *cobra.Command {
	var reason string
	cmd := base.Command("abort SESSION", "Abort a transfer; it is retried automatically", func(cmd *cobra.Command, args []string) error {
		req := admin.AbortRequest{Session: args[0], Reason: reason}
		var result any
		if err := a.Call(cmd.Context(), http.MethodPost, "/v1/transfers/abort", req, &result); err != nil {
			return err
		}
		return a.Done(fmt.Sprintf("transfer %s is aborted", args[0]), result)
	})
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record in the transfer history")
	return cmd
}
