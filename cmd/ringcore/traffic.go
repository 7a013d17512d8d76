package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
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
			return show(cmd.Context(), a, "/v1/traffic?"+queryOf(cmd, "node").Encode(), func(v admin.TrafficView) error {
				a.noteSilent(v.Silent)
				return print(&v)
			})
		},
	}
	cmd.Flags().String("node", "", "only requests that this node received")
	return a.watchable(cmd)
}

// noteSilent names the nodes that a view lacks.
func (a *app) noteSilent(nodes []string) {
	if len(nodes) > 0 {
		a.note("note: no report from %s", strings.Join(nodes, ", "))
	}
}

func (a *app) printBucketTraffic(v *admin.TrafficView) error {
	var rows [][]string
	for _, b := range v.Buckets {
		if b.Other {
			b.Bucket = "(others)"
		}
		rows = append(rows, []string{
			dash(b.Service), dash(b.Bucket), rateText(b.ReadsPerS), rateText(b.WritesPerS), rateText(b.ErrorsPerS), dash(b.LastError),
		})
	}
	return printTable(a.out, "SERVICE BUCKET READS/S WRITES/S ERRORS/S LAST-ERROR", rows)
}

func (a *app) printHotKeys(v *admin.TrafficView) error {
	var rows [][]string
	for _, k := range v.HotKeys {
		rows = append(rows, append([]string{rateText(k.PerS)}, keyCells(k.KeyName)...))
	}
	return printTable(a.out, "REQUESTS/S SERVICE BUCKET KEY", rows)
}

func (a *app) printSlowRequests(v *admin.TrafficView) error {
	if len(v.Slow) == 0 {
		a.note("no recent request took %d ms or more", v.SlowMS)
		return nil
	}
	var rows [][]string
	for _, r := range v.Slow {
		took := time.Duration(r.MS) * time.Millisecond
		rows = append(rows, append([]string{localTime(r.At), r.Node, r.Op, took.String(), r.Code}, keyCells(r.KeyName)...))
	}
	return printTable(a.out, "TIME NODE OP TOOK RESULT SERVICE BUCKET KEY", rows, "SERVICE", "OP", "BUCKET")
}

func keyCells(k admin.KeyName) []string {
	if k.Encoding != "" {
		k.Key = k.Encoding + ":" + k.Key
	}
	if k.Truncated {
		k.Key += "…"
	}
	return []string{dash(k.Service), dash(k.Bucket), k.Key}
}

// rateText has enough digits for one request a minute.
func rateText(perSecond float64) string {
	if perSecond > 0 && perSecond < 10 {
		return fmt.Sprintf("%.2f", perSecond)
	}
	return fmt.Sprintf("%.0f", perSecond)
}

func (a *app) bucketUsage() *cobra.Command {
	return &cobra.Command{
		Use:   "usage",
		Short: "List the buckets that have keys, with their sizes",
		Long:  "List the buckets that have keys, with the size of one copy. ~ marks an estimate.\nThis reads from every partition.",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var v admin.UsageView
			if err := a.get(cmd.Context(), "/v1/usage", nil, &v); err != nil {
				return err
			}
			if err := a.printUsage(&v); err != nil || v.Complete {
				return err
			}
			return &failure{code: exitFailed, err: errors.New("some partitions could not be read"), hint: "see ringcore cluster status"}
		},
	}
}

func (a *app) printUsage(v *admin.UsageView) error {
	if a.json() {
		return a.printJSON(v)
	}
	var rows [][]string
	for _, b := range v.Buckets {
		about := ""
		if b.Estimated {
			about = "~"
		}
		rows = append(rows, []string{b.Bucket, about + strconv.FormatInt(b.Keys, 10), about + size(b.Bytes)})
	}
	return printTable(a.out, "BUCKET KEYS SIZE", rows)
}
