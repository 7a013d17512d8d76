package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
)

func (a *app) nodeCommand() *cobra.Command {
	return base.Group("node", "Inspect a node, or prepare it for a stop",
		a.nodeLog(), a.Watchable(a.nodeHistory()), a.Watchable(a.nodeVnodes()),
		a.nodeChange("drain", "Move leadership and coordination off a node, and let its tasks finish; its data stays", "is draining: it is not ready, and may be stopped"),
		a.nodeChange("resume", "End a drain", "takes part again"),
	)
}

// nodeChange asks NODE itself, or the node at --endpoint if none is named. A NODE without an HTTP port is asked through
// --endpoint.
func (a *app) nodeChange(verb, short, said string) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   verb + " [NODE]",
		Short: short,
		Long:  short + ".\n\nWithout NODE it is the node at --endpoint, the first one if there are several.",
		RunE: a.Connected(func(ctx context.Context, asked *base.APIClient, args []string) error {
			var req admin.DrainRequest
			path := "/v1/node/" + verb
			if len(args) == 1 {
				m, err := memberNamed(ctx, asked, args[0])
				if err != nil {
					return err
				}
				req.Node = m.Name
				if m.HTTP == "" {
					path = "/v1/nodes/" + base.Segment(m.Name) + "/" + verb
				} else {
					a.Endpoint = asked.Secured("http://" + m.HTTP)
				}
			}
			api, err := a.API()
			if err != nil {
				return err
			}
			api.Endpoints = api.Endpoints[:1] // the next one is another node
			var answer struct{ Node, Warning string }
			if verb == "drain" && !force {
				if err := checkDrain(ctx, api, req.Node); err != nil {
					return err
				}
			}
			post := func() error { return postDrain(ctx, api, path, force, req, &answer) }
			if err := a.whileFinishing(ctx, api, req.Node, post); err != nil {
				return err
			}
			name := cmp.Or(answer.Node, req.Node) // older versions do not send theirs
			who := cmp.Or(name, "the node at "+api.Endpoints[0])
			result := map[string]any{"draining": verb == "drain", "node": name}
			if verb == "drain" && answer.Warning == "" && req.Node != "" { // older versions never warn
				answer.Warning, err = stopWarning(ctx, asked, req.Node)
			}
			if err != nil {
				answer.Warning = "it is not known whether a stop would end a majority: " + err.Error()
			}
			if err != nil && !force {
				return base.Failf(base.ExitFailed, "run the command again before you stop the node", "%s is draining, but %s", who, answer.Warning)
			}
			if answer.Warning != "" {
				result["warning"] = answer.Warning
				return a.Done(who+" is draining, but "+answer.Warning, result)
			}
			return a.Done(who+" "+said, result)
		}),
	}
	if verb == "drain" {
		cmd.Flags().BoolVar(&force, "force", false, "even if another node is out, so that a stop would end a majority")
	}
	return cmd
}

// checkDrain makes the check that nodes up to release 6 lack: a rolling upgrade drains just those.
func checkDrain(ctx context.Context, api *base.APIClient, node string) error {
	var s admin.StatusView
	_ = api.Get(ctx, "/v1/cluster/status", nil, &s) // the drain itself reports a node that fails
	if err := s.CheckDrain(cmp.Or(node, s.Node)); err != nil {
		return &base.Failure{Code: base.ExitRefused, Err: err}
	}
	return nil
}

// postDrain asks for a drain, or for its end. Nodes up to release 6 neither know force nor need it.
func postDrain(ctx context.Context, api *base.APIClient, path string, force bool, req admin.DrainRequest, answer any) error {
	if force {
		err := api.Post(ctx, path+"?force=true", req, answer)
		if !base.IsProblem(err, wire.BadRequest) {
			return err
		}
	}
	return api.Post(ctx, path, req, answer)
}

// whileFinishing repeats a drain that times out because the node waits for its tasks, and says how many are left. The
// node ends that wait at its --task-grace.
func (a *app) whileFinishing(ctx context.Context, api *base.APIClient, named string, post func() error) error {
	for {
		err := post()
		if f, ok := errors.AsType[*base.Failure](err); !ok || f.Code != base.ExitTimeout {
			return err
		}
		var s admin.StatusView
		if unknown := api.Get(ctx, "/v1/cluster/status", nil, &s); unknown != nil {
			return err
		}
		node := cmp.Or(named, s.Node)
		i := slices.IndexFunc(s.Members, func(m admin.MemberView) bool { return m.Name == node && m.FinishingTasks > 0 })
		if i < 0 {
			return post() // the last task may just have finished
		}
		a.Note("%s is finishing its tasks: %d left", node, s.Members[i].FinishingTasks)
	}
}

// stopWarning names the majorities that need the node, if api's status knows of any.
func stopWarning(ctx context.Context, api *base.APIClient, node string) (string, error) {
	var s admin.StatusView
	if err := api.Get(ctx, "/v1/cluster/status", nil, &s); err != nil {
		return "", err
	}
	for i := range s.Needed {
		if s.Needed[i].Node == node {
			return s.Needed[i].Warning(), nil
		}
	}
	return "", nil
}

// memberNamed returns the member of that name or id.
func memberNamed(ctx context.Context, api *base.APIClient, node string) (admin.MemberView, error) {
	members, err := api.Members(ctx)
	if err != nil {
		return admin.MemberView{}, err
	}
	for _, m := range members {
		if m.Name == node || m.ID == node {
			return m, nil
		}
	}
	return admin.MemberView{}, base.Failf(base.ExitFailed, "ringcore cluster members shows who there is", "no member is called %s", node)
}

// logEntriesKept is how much of its log a node keeps for the API.
const logEntriesKept = "1000"

func (a *app) nodeLog() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "log NODE",
		Aliases: []string{"logs"},
		Short:   "Print the end of a node's log",
	}
	watch := base.AddWatchFlags(cmd, base.FollowUsage)
	limit := cmd.Flags().Int("limit", 100, "how many of the latest entries to show")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path := "/v1/nodes/" + base.Segment(args[0]) + "/log?limit="
		if watch.On {
			return base.FollowLog(cmd.Context(), a.App, watch, *limit, func() ([]admin.LogEntry, error) {
				var v admin.NodeLogView
				err := a.Get(cmd.Context(), path+logEntriesKept, nil, &v)
				return v.Entries, err
			}, logEntryID, a.printLogEntry)
		}
		return base.Show(cmd.Context(), a.App, path+strconv.Itoa(*limit), func(v admin.NodeLogView) error {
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
	fmt.Fprint(a.Out, base.LocalTime(e.Time), " ")
	return base.PrintStyled(a.Out, base.StateStyle(e.Level), e.Level, base.Printable(line, ""))
}

func (a *app) nodeHistory() *cobra.Command {
	cmd := base.Command("history NODE", "Show up to an hour of a node's load, latency and resources, newest first", func(cmd *cobra.Command, args []string) error {
		query := base.QueryOf(cmd, "since")
		query.Set("node", args[0])
		return base.Show(cmd.Context(), a.App, "/v1/history?"+query.Encode(), a.printHistory)
	})
	cmd.Flags().String("since", "5m", base.SinceUsage)
	return cmd
}

func (a *app) printHistory(v admin.HistoryView) error {
	a.NoteSilent(v.Silent)
	var rows base.Rows
	for _, node := range v.Nodes {
		for _, s := range slices.Backward(node.Samples) {
			rows.Add(s.At.Local().Format(time.TimeOnly), base.RateText(s.ReadsPerS), base.RateText(s.WritesPerS), base.RateText(s.ErrorsPerS),
				latencyText(s.P50US), latencyText(s.P99US), s.Queue, fmt.Sprintf("%.0f%%", 100*s.CPU), base.Size(s.Memory), base.Size(s.DiskFree))
		}
	}
	return base.PrintTable(a.Out, "TIME READS/S WRITES/S ERRORS/S P50 P99 QUEUE CPU MEMORY DISK-FREE", rows, "P50", "DISK-FREE")
}

func latencyText(microseconds int64) string {
	if microseconds == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2fms", float64(microseconds)/1000)
}

func (a *app) nodeVnodes() *cobra.Command {
	return base.Command("vnodes NODE", "List a node's vnodes, with their states, queues and sizes", func(cmd *cobra.Command, args []string) error {
		return base.Show(cmd.Context(), a.App, "/v1/vnodes?node="+url.QueryEscape(args[0]), a.printVnodes)
	})
}

func (a *app) printVnodes(view admin.VnodesView) error {
	a.NoteSilent(view.Silent)
	var rows base.Rows
	for _, v := range view.Vnodes {
		records, bytes := sizeCells(v.Records, v.Bytes, "-")
		rows.Add(v.Service, v.Partition, base.SlotText(v.Slot, v.For), vnodeState(v.State, v.Consensus), v.Queue, latencyText(v.LatencyUS), records,
			bytes, base.Dash(v.Reason))
	}
	return base.PrintTable(a.Out, "SERVICE PARTITION SLOT STATE QUEUE LATENCY RECORDS SIZE REASON", rows, "SLOT", "SIZE", "LATENCY")
}
