package data

import (
	"cmp"
	"context"
	"encoding/json"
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
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/runcalls"
)

// runStatus is what is printed of a workflow.Status. The commands know workflows only by their methods over HTTP.
type runStatus struct {
	Workflow, State, Reason string
	Started, Ended          time.Time
	Overdue, Exhausted      bool
	TimedOut                bool `json:"timed_out"`
	Cancels, Retries        int
	Unread                  map[string]int
	Problem                 *cause
	Steps                   []runStep
	Args, Result            json.RawMessage
	StepResults             []string `json:"step_results"`
	SkippedUndos            []int    `json:"skipped_undos"`

	Execution string
	Replaced  bool
	Parents   []struct{ Service, Key string }
	Labels    map[string]string
}

type runStep struct {
	Kind, Name, Key, Error    string
	Awaited, Canceled, Undoes bool
	Began, Due, Ended         time.Time
	Batch                     *batchStatus
	Tries, Branch             int
	LastError                 string `json:"last_error"`
}

var runStates = []string{"running", "undoing", "held", "completed", "failed", "canceled", "killed"}

func (a *app) workflowCommand() *cobra.Command {
	return base.Group("workflow", "Inspect, retry, cancel or kill the runs of workflows",
		a.Watchable(a.workflowList()), a.Watchable(forOneRun(a.workflowShow())), forOneRun(a.workflowResult()), forOneRun(a.workflowRequest()),
		a.Watchable(a.workflowSchedules()), forOneRun(a.workflowRetry()), forOneRun(a.workflowWake()),
		a.workflowSteer("cancel", "Cancel a run: interrupt its current wait, so that it can undo its steps"),
		a.workflowSteer("kill", "End a run at once, even a held (suspended) one, without undoing its steps"),
		a.workflowTrigger(),
		a.workflowSteer("skip-undo", "Skip a run's current Undo function (compensation), so that the remaining ones run"),
		a.workflowSteer("free", "Delete a finished run and the key's past runs, so that the key can be used again"))
}

// workflows calls the methods that every service of workflows has.
type workflows struct {
	api       *base.APIClient
	service   string
	described *admin.ServiceAPI

	execution string // of the one run that is meant; empty for the key's present run
	keepsPast bool   // the node's release knows past runs
}

// withWorkflows is a RunE for the arguments SERVICE and perhaps KEY.
func (a *app) withWorkflows(run func(ctx context.Context, w workflows, key string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		api, err := a.API()
		if err != nil {
			return err
		}
		if slices.Contains(args, "") {
			return base.Usagef("ringcore workflow list SERVICE shows the keys of its runs", "an argument is empty")
		}
		var described admin.ServiceAPI
		if err := api.Get(cmd.Context(), "/v1/services/"+base.Segment(args[0]), nil, &described); err != nil {
			return err
		}
		if described.Find("workflow.list", "coverage") == nil {
			return base.Usagef("name one that is made by workflow.Service; ringcore service list shows all", "service %s has no workflows", args[0])
		}
		key := ""
		if len(args) > 1 {
			key = args[1]
		}
		w := workflows{api: api, service: args[0], described: &described, keepsPast: described.Find(runcalls.PastQuery) != nil}
		w.execution, err = executionOf(cmd, key, &described)
		if err != nil {
			return err
		}
		return run(cmd.Context(), w, key)
	}
}

func (w workflows) request(method, verb, key string) base.Request {
	r := base.Request{Method: method, Path: "/v1/services/" + base.Segment(w.service) + "/workflow." + verb}
	r.Query = url.Values{"timeout": {w.api.Share()}}
	if w.execution != "" {
		r.Path += runcalls.OnlySuffix
		r.Body = w.body([]byte("{}"))
	}
	if key != "" {
		r.Path += "/" + base.Segment(key)
	}
	return r
}

// read decodes the reply to r into v, and returns it whole, for -o json.
func (w workflows) read(ctx context.Context, r base.Request, v any) (json.RawMessage, error) {
	_, reply, err := w.api.Do(ctx, r)
	if err != nil {
		return nil, err
	}
	return reply, json.Unmarshal(reply, v)
}

func (w workflows) status(ctx context.Context, key string) (run runStatus, reply json.RawMessage, err error) {
	reply, err = w.read(ctx, w.request(http.MethodGet, "status", key), &run)
	return run, reply, err
}

func (a *app) workflowShow() *cobra.Command {
	return base.Command("show SERVICE KEY", "Show a run with its arguments, steps, results and errors, and the key's past runs",
		a.withWorkflows(a.showRun))
}

// stepDetails returns the results of steps and the last errors of open tasks, by the steps' indexes.
func (a *app) stepDetails(ctx context.Context, w workflows, key string, run *runStatus) map[int]string {
	details := make(map[int]string)
	for i, result := range run.StepResults {
		if !slices.Contains([]string{"", "null", "{}"}, result) {
			details[i] = ": " + result
		}
	}
	for i := range run.Steps {
		if s := &run.Steps[i]; (s.Error == "" || s.Canceled) && s.LastError != "" {
			details[i] += fmt.Sprintf("; tries: %d, last error: %s", s.Tries, s.LastError)
		}
	}
	if !slices.ContainsFunc(run.Steps, func(s runStep) bool { return (s.Kind == "task" || s.Batch != nil) && s.Ended.IsZero() }) {
		return details
	}
	var pending struct{ Calls []admin.DeferredCall }
	if err := w.api.Get(ctx, "/v1/pending/"+base.Segment(w.service), url.Values{"key": {key}, "limit": {"1000"}}, &pending); err != nil {
		a.Note("the tries of open tasks could not be read: %v", err)
	}
	for _, c := range pending.Calls {
		i, ofStep := stepOfTask(c.Name)
		if ofStep && c.Tries > 0 && i < len(run.Steps) && run.Steps[i].Ended.IsZero() && run.Steps[i].Name == c.Method {
			details[i] = fmt.Sprintf(", %d of its tries have failed: %.300s", c.Tries, c.Error)
		}
	}
	for i, limit := range awaitedLimits(pending.Calls) {
		details[i] += "; waits for " + limit
	}
	for i, progress := range runningTries(pending.Calls) {
		details[i] += "; " + progress
	}
	return details
}

// runningTries describes the running try of each step; of a batch, the one that is listed first.
func runningTries(calls []admin.DeferredCall) map[int]string {
	running := make(map[int]string)
	for i := range calls {
		name, _, _ := strings.Cut(calls[i].Name, "/")
		if step, ofStep := stepOfTask(name); ofStep && calls[i].Node != "" {
			running[step] = cmp.Or(running[step], calls[i].Progress())
		}
	}
	return running
}

// awaitedLimits returns what the tasks of a run wait for, by step. The name of a batch's item ends with a slash and its number.
func awaitedLimits(calls []admin.DeferredCall) map[int]string {
	limits := make(map[int]string)
	for i := range calls {
		name, _, _ := strings.Cut(calls[i].Name, "/")
		if step, ofStep := stepOfTask(name); ofStep && calls[i].WaitsFor != "" {
			limits[step] = calls[i].WaitsFor
		}
	}
	return limits
}

// stepOfTask reads a name of the form workflow.RUN.NUMBER. The number's lower 32 bits are the step's index.
func stepOfTask(name string) (index int, ok bool) {
	number, err := strconv.ParseUint(name[strings.LastIndex(name, ".")+1:], 10, 64)
	return int(uint32(number)), err == nil && strings.HasPrefix(name, "workflow.")
}

func (a *app) printRun(run *runStatus, details map[int]string) error {
	fmt.Fprintf(a.Out, "workflow  %s\nstate     %s\n", run.Workflow, run.stateText())
	a.printIdentity(run)
	fmt.Fprintf(a.Out, "started   %s\ntime      %v\n", base.LocalTime(run.Started), lasted(run.Started, run.Ended))
	if run.Args != nil {
		fmt.Fprintf(a.Out, "arguments %s\n", run.Args)
	}
	if run.Result != nil {
		fmt.Fprintf(a.Out, "result    %s\n", run.Result)
	}
	if run.Retries > 0 {
		fmt.Fprintf(a.Out, "retries   %d\n", run.Retries)
	}
	for _, number := range run.SkippedUndos {
		fmt.Fprintf(a.Out, "skipped   Undo function %d\n", number)
	}
	if run.Reason != "" {
		fmt.Fprintf(a.Out, "reason    %q\n", run.Reason)
	}
	if run.Problem != nil {
		fmt.Fprintf(a.Out, "error     %s %q\n", run.Problem.Code, run.Problem.Detail)
	}
	for _, name := range slices.Sorted(maps.Keys(run.Unread)) {
		fmt.Fprintf(a.Out, "unread    %d of the signal %q\n", run.Unread[name], name)
	}
	if len(run.Steps) == 0 {
		return nil
	}
	var rows base.Rows
	for i, depth := range byBranch(run.Steps) {
		s := &run.Steps[i]
		rows.Add(i+1, strings.Repeat("| ", depth)+s.kindText(), base.Dash(s.Name), base.Dash(s.Key), base.LocalTime(s.Began), lasted(s.Began, cmp.Or(s.Ended, run.Ended)), s.outcome()+details[i]+s.progress())
	}
	fmt.Fprintln(a.Out)
	return base.PrintTable(a.Out, "STEP KIND NAME KEY BEGAN TIME OUTCOME", rows, "BEGAN")
}

// workflowSteer is a command for one run. It prints the state that the run then has.
func (a *app) workflowSteer(verb, short string) *cobra.Command {
	return forOneRun(base.Command(verb+" SERVICE KEY", short, a.withWorkflows(func(ctx context.Context, w workflows, key string) error {
		if _, _, err := w.api.Do(ctx, w.request(http.MethodPost, verb, key)); err != nil {
			return err
		}
		run, reply, err := w.status(ctx, key)
		switch isGone := base.IsProblem(err, wire.NotFound); {
		case isGone && w.execution != "":
			return a.Done("the run is gone", struct{}{})
		case isGone:
			return a.Done("the key has no run now, and no signals", struct{}{})
		case err != nil:
			a.Note("the %s is stored, but the state of the run could not be read", verb)
			return err
		}
		return a.Done("the run's state is "+run.stateText(), reply)
	})))
}

func (r *runStatus) stateText() string {
	text := r.State
	if r.Exhausted {
		text += ", out of tries"
	}
	if r.Overdue && r.Ended.IsZero() {
		text += ", overdue"
	}
	if r.TimedOut {
		text += ", timed out"
	} else if r.Cancels > 0 && r.State != "canceled" {
		text += ", cancel requested"
	}
	return text
}

func (s *runStep) kindText() string {
	if s.Undoes {
		return s.Kind + " (undo)"
	}
	return s.Kind
}

func (s *runStep) outcome() string {
	switch {
	case s.Canceled:
		return "canceled"
	case s.Error != "":
		return "failed: " + s.Error
	case !s.Ended.IsZero():
		return "done"
	case !s.Due.IsZero():
		return "due " + s.Due.Local().Format(dueTimeLayout)
	case s.Awaited:
		return "awaited"
	}
	return "open"
}

// batchStatus is a workflow.BatchStatus.
type batchStatus struct {
	Items, Succeeded, Failed, Running, Retrying int
	LastError                                   string    `json:"last_error"`
	PausedUntil                                 time.Time `json:"paused_until"`
}

// progress is empty unless the step is a batch.
func (s *runStep) progress() string {
	b := s.Batch
	if b == nil {
		return ""
	}
	text := fmt.Sprintf("; %d of %d items succeeded, %d failed", b.Succeeded, b.Items, b.Failed)
	if !s.Ended.IsZero() {
		return text
	}
	text += fmt.Sprintf(", %d running, %d retrying", b.Running, b.Retrying)
	if !b.PausedUntil.IsZero() {
		text += "; paused until " + b.PausedUntil.Local().Format(dueTimeLayout)
	}
	if b.LastError != "" {
		text += "; last error: " + b.LastError
	}
	return text
}

// lasted is the time between two moments, or since the first if the second is zero.
func lasted(from, to time.Time) time.Duration {
	d := max(0, cmp.Or(to, time.Now()).Sub(from))
	if d >= time.Minute {
		return d.Round(time.Second)
	}
	return d.Round(time.Millisecond)
}
