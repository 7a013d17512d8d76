package data

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
)

// This file has workflow list.

// listTimeout is so long because a page may need a scan of all runs that are kept, as after a restart.
const listTimeout = 5 * time.Minute

// allowForListing is the PreRun of a command that lists runs.
func (a *app) allowForListing(cmd *cobra.Command, _ []string) {
	if !cmd.Flags().Changed("timeout") {
		a.Timeout = max(a.Timeout, listTimeout)
	}
}

// runSearch is a workflow.Search.
type runSearch struct {
	Workflow string            `json:"workflow,omitempty"`
	State    string            `json:"state,omitempty"`
	Labels   map[string]string `json:"labels,omitempty"`
	Since    time.Time         `json:"since,omitzero"`
	Before   time.Time         `json:"before,omitzero"`
	Parent   string            `json:"parent,omitempty"`
}

// verb prefers the method that all releases have.
func (s *runSearch) verb() string {
	if len(s.Labels) == 0 && s.Since.IsZero() && s.Before.IsZero() && s.Parent == "" {
		return "list"
	}
	return "find"
}

// list returns a page of runs.
func (w workflows) list(ctx context.Context, search runSearch, after string, limit uint) (runs []listedRun, reply json.RawMessage, err error) {
	if w.described.Find("workflow."+search.verb()) == nil {
		return nil, nil, base.Failf(base.ExitRefused, "upgrade all members", "the node's release cannot search by label, start or parent")
	}
	r := w.request(http.MethodPost, search.verb(), "")
	r.Query.Set("limit", fmt.Sprint(limit))
	r.Query.Set("after", after)
	r.Body, err = json.Marshal(search)
	if err != nil {
		return nil, nil, err
	}
	reply, err = w.read(ctx, r, &runs)
	return runs, reply, err
}

func (a *app) workflowList() *cobra.Command {
	var flags searchFlags
	var after string
	var limit uint
	var cmd *cobra.Command
	cmd = base.Command("list SERVICE", "List or search the runs of a service, by key", a.withWorkflows(func(ctx context.Context, w workflows, _ string) error {
		search, err := flags.search(cmd)
		if err != nil {
			return err
		}
		runs, reply, err := w.list(ctx, search, after, limit)
		if err != nil {
			return err
		}
		return a.Print(reply, func() error { return a.printRuns(runs) })
	}))
	cmd.PreRun = a.allowForListing
	cmd.Example = "  ringcore workflow list orders --state held\n  ringcore workflow list orders --label customer=acme --since 2h"
	flags.declare(cmd)
	cmd.Flags().UintVar(&limit, "limit", 100, "at most this many runs, up to 1000")
	cmd.Flags().StringVar(&after, "after", "", "continue where an earlier listing ended")
	return cmd
}

// searchFlags are a runSearch as it is typed.
type searchFlags struct {
	workflow, state, since, before, parent string
	labels                                 []string
}

const timeForms = `2026-03-01, "2026-03-01 14:05" or 14:05 in this machine's time zone, 2026-03-01T14:05:09Z, or 2h for two hours ago`

func (f *searchFlags) declare(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.state, "state", "", "only runs in this state: "+strings.Join(runStates, ", "))
	cmd.Flags().StringVar(&f.workflow, "workflow", "", "only runs of this workflow")
	cmd.Flags().StringArrayVar(&f.labels, "label", nil, "only runs with the label `NAME=VALUE`; repeat it to ask for several")
	cmd.Flags().StringVar(&f.since, "since", "", "only runs that started at or after this time: "+timeForms)
	cmd.Flags().StringVar(&f.before, "before", "", "only runs that started before this time, written as for --since")
	cmd.Flags().StringVar(&f.parent, "parent", "", "only children of the run with this key")
}

func (f *searchFlags) search(cmd *cobra.Command) (s runSearch, err error) {
	if f.state != "" && !slices.Contains(runStates, f.state) {
		return s, base.Usagef("use one of "+strings.Join(runStates, ", "), "there is no state %q", f.state)
	}
	for _, name := range []string{"since", "before", "parent"} { // a script's empty variable must not select all runs
		if flag := cmd.Flags().Lookup(name); flag.Changed && flag.Value.String() == "" {
			return s, base.Usagef("give it a value, or leave the flag out", "--%s is empty", name)
		}
	}
	s = runSearch{Workflow: f.workflow, State: f.state, Parent: f.parent}
	if s.Labels, err = parseLabels(f.labels); err != nil {
		return s, err
	}
	if s.Since, err = parseStart("since", f.since); err != nil {
		return s, err
	}
	s.Before, err = parseStart("before", f.before)
	return s, err
}

func parseLabels(flags []string) (map[string]string, error) {
	labels := make(map[string]string)
	for _, flag := range flags {
		name, value, _ := strings.Cut(flag, "=")
		if name == "" || value == "" {
			return nil, base.Usagef("write it as NAME=VALUE, such as customer=acme", "--label %q lacks a name or a value", flag)
		}
		if earlier, isTaken := labels[name]; isTaken && earlier != value {
			return nil, base.Usagef("a run has one value for each name, so search for each value in turn", "--label has the name %q twice", name)
		}
		labels[name] = value
	}
	return labels, nil
}

// parseStart returns the zero time for an empty text.
func parseStart(flag, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	for _, form := range []string{text, text + " 00:00", text + " ago"} {
		if t, ok := base.ReadMoment(form, time.Now()); ok && !t.IsZero() {
			return t, nil
		}
	}
	return time.Time{}, base.Usagef("write "+timeForms, "--%s %q is no time", flag, text)
}

// listedRun is an admin.MethodItem of workflow.list.
type listedRun struct {
	Key, Encoding, Next string
	Value               runStatus
}

func (a *app) printRuns(runs []listedRun) error {
	if len(runs) == 0 {
		a.Note("there are no such runs")
		return nil
	}
	header := "KEY WORKFLOW STATE STARTED TIME REASON"
	hasLabels := slices.ContainsFunc(runs, func(run listedRun) bool { return len(run.Value.Labels) > 0 })
	if hasLabels {
		header = "KEY WORKFLOW STATE STARTED TIME LABELS REASON"
	}
	var rows base.Rows
	for i := range runs {
		key := runs[i].Key
		if runs[i].Encoding != "" {
			key = runs[i].Encoding + ":" + key
		}
		run := &runs[i].Value
		cells := []any{key, run.Workflow, run.stateText(), base.LocalTime(run.Started), lasted(run.Started, run.Ended)}
		if hasLabels {
			cells = append(cells, base.Dash(run.labelsText()))
		}
		rows.Add(append(cells, base.Dash(run.Reason))...)
	}
	err := base.PrintTable(a.Out, header, rows, "STARTED")
	if next := runs[len(runs)-1].Next; next != "" {
		a.Note("there may be more runs: add --after=%s", base.ShellWord(next))
	}
	return err
}

// labelsText is one line. Labels often hold what end users have typed, so it quotes any text that could pass for more than that.
func (r *runStatus) labelsText() string {
	word := func(text string) string {
		if quoted := strconv.Quote(text); quoted != `"`+text+`"` || strings.ContainsAny(text, " =") {
			return quoted
		}
		return text
	}
	var words []string
	for _, name := range slices.Sorted(maps.Keys(r.Labels)) {
		words = append(words, word(name)+"="+word(r.Labels[name]))
	}
	return strings.Join(words, " ")
}
