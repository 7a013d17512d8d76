package observe

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

func (a *app) trafficCommand() *cobra.Command {
	cmd := a.trafficView("traffic", "Show the last minute's requests and errors by bucket", a.printBucketTraffic)
	cmd.AddCommand(
		a.trafficView("hot", "List the keys with the most requests, from a sample", a.printHotKeys),
		a.trafficView("slow", "List recent slow requests, newest first", a.printSlowRequests),
	)
	return cmd
}

func (a *app) trafficView(use, short string, print func(*admin.TrafficView) error) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return base.Show(cmd.Context(), a.App, "/v1/traffic?"+base.QueryOf(cmd, "node").Encode(), func(v admin.TrafficView) error {
				a.NoteSilent(v.Silent)
				return print(&v)
			})
		},
	}
	cmd.Flags().String("node", "", "only requests that this node received")
	return a.Watchable(cmd)
}

func (a *app) printBucketTraffic(v *admin.TrafficView) error {
	var rows base.Rows
	for _, b := range v.Buckets {
		if b.Other {
			b.Bucket = "(others)"
		}
		rows.Add(base.Dash(b.Service), base.Dash(b.Bucket), base.RateText(b.ReadsPerS), base.RateText(b.WritesPerS), base.RateText(b.ErrorsPerS),
			base.Dash(b.LastError))
	}
	return base.PrintTable(a.Out, "SERVICE BUCKET READS/S WRITES/S ERRORS/S LAST-ERROR", rows)
}

func (a *app) printHotKeys(v *admin.TrafficView) error {
	var rows base.Rows
	for _, k := range v.HotKeys {
		rows.Add(base.RateText(k.PerS), base.Dash(k.Service), base.Dash(k.Bucket), keyText(k.KeyName))
	}
	return base.PrintTable(a.Out, "REQUESTS/S SERVICE BUCKET KEY", rows)
}

func (a *app) printSlowRequests(v *admin.TrafficView) error {
	if len(v.Slow) == 0 {
		a.Note("no recent request took %d ms or more", v.SlowMS)
		return nil
	}
	var rows base.Rows
	for _, r := range v.Slow {
		rows.Add(base.LocalTime(r.At), r.Node, base.Dash(r.WaitedFor), r.Op, time.Duration(r.MS)*time.Millisecond, r.Code, base.Dash(r.Service), base.Dash(r.Bucket), keyText(r.KeyName))
	}
	return base.PrintTable(a.Out, "TIME NODE WAITED-FOR OP TOOK RESULT SERVICE BUCKET KEY", rows, "SERVICE", "OP", "BUCKET")
}

func keyText(k admin.KeyName) string {
	if k.Encoding != "" {
		k.Key = k.Encoding + ":" + k.Key
	}
	if k.Truncated {
		k.Key += "…"
	}
	return k.Key
}
