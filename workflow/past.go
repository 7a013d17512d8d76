package workflow

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Past returns the query for the key's past runs, the latest first. A past run is one that another has replaced. Its status
// and outcome stay for the rest of its Keep, if it did not complete, or if [Workflow.Begin] has started or joined it.
// Its arguments and steps are deleted.
//
// A key keeps its latest 100 past runs. [Workflow.Free] and a purge of the key delete them. The listing has the first 300
// characters of each error; read the whole outcome with [Workflow.Only] and Result. An end user gets only their own runs.
func (f Workflow[A, R]) Past() typed.Query[struct{}, []Status] {
	return onlyQuery(f.only, typed.Query[none, []Status]{Service: f.Service, Name: f.Name + ".past", Public: f.Public})
}

// keepAsPast precedes the removal of an ended run that another replaces.
func (t *turn) keepAsPast() {
	if !t.Store.LeavesPast() {
		return
	}
	if until := t.keptUntil(); !t.Tx.Passed(until) {
		t.Store.KeepAsPast(until, describeTimeout(t.Run, t.Tx.Key()))
	}
}

// past selects the past runs that the caller may see. An empty execution stands for all.
func (sc scope) past(tx *ringcore.Tx, execution string) record.PastFilter {
	return record.PastFilter{Workflow: sc.workflow, Execution: execution, Caller: tx.Caller()}
}

// isPast reports whether the key keeps such a past run, and the caller may see it. An empty workflow stands for any.
func isPast(tx *ringcore.Tx, workflow, execution string) bool {
	_, found := scope{workflow: workflow}.past(tx, execution).Summary(tx)
	return found
}

func (sc scope) onPast(tx *ringcore.Tx, _ none) ([]Status, error) {
	return sc.listPast(tx, ""), tx.Err()
}

// onNamedPast lists the named run, or nothing if that is the present one.
func (sc scope) onNamedPast(tx *ringcore.Tx, execution string, _ none) ([]Status, error) {
	runs := sc.listPast(tx, execution)
	if len(runs) == 0 && !sc.isPresent(tx, sc.service.openUntraced(tx), execution) {
		return nil, sc.errGone(tx, execution)
	}
	return runs, tx.Err()
}

func (sc scope) listPast(tx *ringcore.Tx, execution string) []Status {
	runs := []Status{}
	for _, run := range sc.past(tx, execution).Load(tx) {
		runs = append(runs, statusOfPast(tx, run))
	}
	return runs
}

func statusOfPast(tx *ringcore.Tx, run *record.PastRun) Status {
	status := statusOf(&run.Header)
	status.Execution = run.Execution
	status.Reason = run.Reason
	status.Problem = run.Ending.ProblemFor(tx.Caller())
	if tx.Caller() != "" {
		return status.forEndUser()
	}
	return status
}

func (sc scope) detailsOfPast(tx *ringcore.Tx, execution string) (details, error) {
	runs := sc.past(tx, execution).Load(tx)
	whole, found := sc.past(tx, execution).Summary(tx)
	if len(runs) == 0 || !found {
		return details{}, sc.errGone(tx, execution)
	}
	runs[0].Ending = whole.Ending
	return details{Status: statusOfPast(tx, runs[0]), Result: whole.Value, Parents: parentsOf(&runs[0].Header), Replaced: true}, tx.Err()
}
