package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

// serviceDescription is what service describe shows.
type serviceDescription struct {
	admin.ServiceAPI
	Activity admin.ActivityView `json:"activity"`
}

func (a *app) serviceDescribe() *cobra.Command {
	var openAPI bool
	cmd := &cobra.Command{
		Use:   "describe SERVICE",
		Short: "Show a service's methods, their rates, errors and latency, and its timers, messages and tasks",
		Long: `Arguments and replies are shown by example, with zero values. Rates and latencies are those of clients' commands
and queries in the last minute.`,
		Example: "  ringcore service describe auction\n  ringcore service describe auction --openapi > auction.json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := base.Segment(args[0])
			if openAPI {
				return base.Show(cmd.Context(), a.App, "/v1/services/"+name+"/openapi.json", func(doc any) error { return a.PrintJSON(doc) })
			}
			var s serviceDescription
			if err := a.Get(cmd.Context(), "/v1/services/"+name, nil, &s.ServiceAPI); err != nil {
				return err
			}
			if err := a.Get(cmd.Context(), "/v1/activity/"+name, nil, &s.Activity); err != nil {
				return err
			}
			if a.JSON() {
				return a.PrintJSON(s)
			}
			return a.printService(&s)
		},
	}
	cmd.Flags().BoolVar(&openAPI, "openapi", false, "print the service's OpenAPI document instead")
	return a.Watchable(cmd)
}

func (a *app) printService(s *serviceDescription) (err error) {
	var methods, rates [][]string
	for _, m := range s.Methods {
		if m.Internal {
			m.Kind += " (internal)"
		}
		methods = append(methods, []string{m.Name, m.Kind, string(m.Args), string(m.Reply)})
	}
	micros := func(us int64) string {
		return (time.Duration(us) * time.Microsecond).Round(10 * time.Microsecond).String()
	}
	for _, m := range s.Activity.Methods {
		var errs []string
		for _, code := range slices.Sorted(maps.Keys(m.Errors)) {
			errs = append(errs, fmt.Sprintf("%s=%d", code, m.Errors[code]))
		}
		if m.PerS > 0 {
			rates = append(rates, []string{m.Name, base.RateText(m.PerS), micros(m.P50US), micros(m.P99US), base.Dash(strings.Join(errs, " "))})
		}
	}
	if len(methods) == 0 {
		a.Note("service %s lists no methods: it is not written with package typed", s.Name)
	}
	section := func(header string, rows [][]string) {
		if len(rows) > 0 && err == nil {
			err = base.PrintTable(a.Out, header, rows)
			fmt.Fprintln(a.Out)
		}
	}
	section("METHOD KIND ARGUMENTS REPLY", methods)
	section("METHOD CALLS/S P50 P99 ERRORS", rates)
	late := func(n, ms int64, words string) string {
		if ms < 1000 {
			return strconv.FormatInt(n, 10)
		}
		return fmt.Sprintf("%d (%s %s)", n, words, time.Duration(ms/1000)*time.Second)
	}
	d := &s.Activity
	a.NoteSilent(d.Silent)
	if d.Pause != nil {
		a.Note("%s", d.Pause.Summary())
	}
	return cmp.Or(err, base.PrintTable(a.Out, "TIMERS MESSAGES TASKS PARKED",
		[][]string{{late(d.Timers, d.OverdueMS, "overdue by"), late(d.Messages, d.BacklogMS, "the oldest for"), fmt.Sprint(d.Tasks), fmt.Sprint(d.Parked)}}))
}

// serviceCalls makes the command that lists the pending or the parked calls.
func (a *app) serviceCalls(state, short string) *cobra.Command {
	var limit int
	cmd := &cobra.Command{
		Use: state + " SERVICE [KEY]", Short: short, Args: cobra.RangeArgs(1, 2),
		Example: "  ringcore service " + state + " auction lot-7",
		RunE: func(cmd *cobra.Command, args []string) error {
			var view admin.DeferredView
			query := url.Values{"limit": {strconv.Itoa(limit)}, "key": args[1:]}
			if err := a.Get(cmd.Context(), "/v1/"+state+"/"+base.Segment(args[0]), query, &view); err != nil {
				return err
			}
			if a.JSON() {
				return a.PrintJSON(view)
			}
			return a.printCalls(args[0], &view)
		},
	}
	cmd.Flags().IntVar(&limit, "limit", 100, "show this many, the earliest first")
	return a.Watchable(cmd)
}

func (a *app) printCalls(service string, view *admin.DeferredView) error {
	var rows [][]string
	for i := range view.Calls {
		c := &view.Calls[i]
		if c.Service != service {
			c.Method = c.Service + "." + c.Method
		}
		if c.Encoding != "" {
			c.Key = c.Encoding + ":" + c.Key
		}
		if c.WaitsFor != "" {
			c.Error = strings.TrimSpace("(waits for " + c.WaitsFor + ") " + c.Error)
		}
		if c.Queue != "" {
			c.Method += " (queue " + base.Printable(c.Queue, "") + ")"
		}
		if c.Node != "" {
			c.Error = strings.TrimSpace("(" + c.Progress() + ") " + c.Error)
		}
		rows = append(rows, []string{ // a call takes one line, also in a pipe
			c.ID, base.Printable(strings.TrimSpace(c.Kind+" "+c.Name), ""), base.Printable(c.Key, ""), base.Dash(c.Method), base.Dash(string(c.Args)),
			base.LocalTime(c.Time), strconv.Itoa(c.Tries), base.Dash(strings.ReplaceAll(c.Error, "\n", "; ")),
		})
	}
	err := base.PrintTable(a.Out, "ID KIND KEY METHOD ARGUMENTS TIME TRIES ERROR", rows, "ARGUMENTS")
	if view.Total > len(rows) {
		a.Note("these are the first %d of %d: raise --limit, or name a key", len(rows), view.Total)
	}
	if !view.Complete {
		a.Note("some partitions could not be read, so calls may be missing")
	}
	return cmp.Or(err, a.printWaitingGroups(service, view.Groups))
}

func (a *app) printWaitingGroups(service string, groups []admin.WaitingGroup) error {
	if len(groups) == 0 {
		return nil
	}
	var rows base.Rows
	anyPaused := false
	for _, g := range groups {
		pause := ""
		if !g.PausedUntil.IsZero() {
			pause = "until " + base.LocalTime(g.PausedUntil)
			anyPaused = true
		}
		rows.Add(g.Task, base.Dash(g.Group), g.Limit, g.Waiting, g.Running, base.Dash(pause))
	}
	fmt.Fprintln(a.Out)
	err := base.PrintTable(a.Out, "TASK GROUP LIMIT WAITING RUNNING PAUSED", rows)
	if anyPaused {
		a.Note("to lift the pauses that a RetryAfter has asked for: ringcore service resume %s", base.ShellWord(service))
	}
	return err
}

// serviceUnpark makes the command that retries or drops parked calls.
func (a *app) serviceUnpark(verb, done, short string) *cobra.Command {
	var req admin.UnparkRequest
	cmd := &cobra.Command{
		Use: verb + " SERVICE [ID...]", Short: short, Args: cobra.MinimumNArgs(1),
		Example: "  ringcore service " + verb + " auction 12-3f 40-1a\n  ringcore service " + verb + " auction --all",
		RunE: func(cmd *cobra.Command, args []string) error {
			req.IDs = args[1:]
			if req.All == (len(req.IDs) > 0) {
				return base.Usagef("ringcore service parked "+base.ShellWord(args[0])+" lists the ids", "name the calls either by their ids or by --all")
			}
			var result admin.Unparked
			err := a.Call(cmd.Context(), http.MethodPost, "/v1/parked/"+base.Segment(args[0])+"/"+verb, req, &result)
			if verb == "drop" && !req.All && isNotFound(err) { // nothing was changed, and some of the calls may be pending
				return a.withdraw(cmd, args[0], verb, done, admin.WithdrawRequest{IDs: req.IDs})
			}
			if err != nil {
				return err
			}
			if err := a.Done(fmt.Sprintf("parked calls %s: %d", done, result.Calls), result); err != nil || result.Kept == 0 {
				return err
			}
			return base.Failf(base.ExitRefused, "retry them, or first kill those runs", "%d calls were kept, since their runs would wait for ever", result.Kept)
		},
	}
	cmd.Flags().BoolVar(&req.All, "all", false, "all parked calls of the service")
	return cmd
}
