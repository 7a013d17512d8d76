package data

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/runcalls"
)

// This file has the flag --execution, and the past runs that workflow show lists.

const executionFlag = "execution"

// forOneRun gives a command of withWorkflows the flag.
func forOneRun(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().String(executionFlag, "", "only the run with this ID, as workflow show prints it; fail rather than act on another run of the key")
	return cmd
}

// executionOf returns the flag's value; "" if it was not given.
func executionOf(cmd *cobra.Command, key string, service *admin.ServiceAPI) (string, error) {
	flag := cmd.Flags().Lookup(executionFlag)
	switch {
	case flag == nil || !flag.Changed:
		return "", nil
	case flag.Value.String() == "":
		return "", base.Usagef("pass the ID that ringcore workflow show prints, or leave the flag out", "--execution is empty")
	case key == "":
		return "", base.Usagef("name the run's key too", "--execution names one run of one key")
	case service.Find(runcalls.StatusQuery+runcalls.OnlySuffix) == nil:
		return "", base.Failf(base.ExitRefused, "upgrade all members", "the node's release knows no executions, so nothing was done")
	}
	return flag.Value.String(), nil
}

// body returns that of a request for a run. args is JSON.
func (w workflows) body(args []byte) []byte {
	if w.execution == "" {
		return args
	}
	execution, _ := json.Marshal(w.execution) // a string always encodes
	if len(args) == 0 {
		return fmt.Appendf(nil, `{"execution":%s}`, execution)
	}
	return fmt.Appendf(nil, `{"execution":%s,"value":%s}`, execution, args)
}

// pastRuns are those that others have replaced, the latest first.
type pastRuns struct {
	runs  []runStatus
	reply json.RawMessage
}

// past returns none for a named run, and if the key's leader is of a release without them.
func (w workflows) past(ctx context.Context, key string) (past pastRuns, err error) {
	if w.execution != "" || !w.keepsPast {
		return past, nil
	}
	past.reply, err = w.read(ctx, w.request(http.MethodGet, "past", key), &past.runs)
	if base.IsProblem(err, wire.NotSupported) {
		return past, nil
	}
	return past, err
}

// addTo returns the JSON object of a run's status with the member past, unless there are no such runs.
func (past pastRuns) addTo(status json.RawMessage) json.RawMessage {
	if len(past.runs) == 0 {
		return status
	}
	members := bytes.TrimSuffix(bytes.TrimSpace(status), []byte("}"))
	if len(members) == 0 {
		return slices.Concat([]byte(`{"past":`), past.reply, []byte("}"))
	}
	return slices.Concat(members, []byte(`,"past":`), past.reply, []byte("}"))
}

func (a *app) showRun(ctx context.Context, w workflows, key string) error {
	run, reply, missing := w.status(ctx, key)
	if missing != nil && !base.IsProblem(missing, wire.NotFound) {
		return missing
	}
	past, err := w.past(ctx, key)
	if err != nil {
		a.Note("the key's past runs could not be read: %v", err)
	}
	if missing != nil && len(past.runs) == 0 {
		return missing
	}
	err = a.Print(past.addTo(reply), func() error {
		if missing == nil {
			if err := a.printRun(&run, a.stepDetails(ctx, w, key, &run)); err != nil {
				return err
			}
		}
		return a.printPast(past.runs)
	})
	if err != nil {
		return err
	}
	return missing
}

func (a *app) printPast(runs []runStatus) error {
	if len(runs) == 0 {
		return nil
	}
	var rows base.Rows
	for i := range runs {
		run := &runs[i]
		failure := "-"
		if run.Problem != nil {
			failure = fmt.Sprintf("%s %q", run.Problem.Code, run.Problem.Detail)
		}
		rows.Add(run.Execution, run.Workflow, run.stateText(), base.LocalTime(run.Started), lasted(run.Started, run.Ended), failure)
	}
	fmt.Fprint(a.Out, "\npast runs of the key:\n")
	return base.PrintTable(a.Out, "EXECUTION WORKFLOW STATE STARTED TIME ERROR", rows, "STARTED")
}

func (a *app) printIdentity(run *runStatus) {
	switch {
	case run.Replaced:
		fmt.Fprintf(a.Out, "execution %s, which another run has replaced\n", run.Execution)
	case run.Execution != "": // release 9 has none
		fmt.Fprintf(a.Out, "execution %s\n", run.Execution)
	}
	for _, parent := range run.Parents {
		fmt.Fprintf(a.Out, "parent    %s %s\n", parent.Service, base.ShellWord(parent.Key))
	}
	if len(run.Labels) > 0 {
		fmt.Fprintf(a.Out, "labels    %s\n", run.labelsText())
	}
}
