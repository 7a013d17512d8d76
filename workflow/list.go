package workflow

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Filter selects runs. An empty field selects all.
type Filter struct {
	Workflow string `json:"workflow,omitempty"`
	State    State  `json:"state,omitempty"`
}

// List returns the query that lists a service's runs, by scanning all partitions. It omits their steps, signals and
// problems. The Reason of a failed run is the beginning of its error.
func List(service string) typed.Cover[Filter, Status] {
	return typed.Cover[Filter, Status]{Service: service, Name: "workflow.list"}
}

// listMethods have no functions, since their arguments read the keys.
func listMethods(service string) typed.Methods {
	return typed.Methods{
		typed.Cover[listFilter, Status](List(service)).By(nil),
		typed.Aggregate[runSearch, runPage]{Service: service, Name: "workflow.runs", ReduceFor: runSearch.reducer}.By(nil),
	}
}

func checkState(state State) error {
	if !slices.Contains([]State{"", Running, Undoing, Held, Completed, Failed, Canceled, Killed}, state) {
		return ringcore.Errorf(ringcore.CodeBadRequest, "there is no state %q: a run is running, undoing, held, completed, failed, canceled or killed", state)
	}
	return nil
}

type listFilter Filter

// ReadKey returns the status of the key's run, if f selects it.
func (f listFilter) ReadKey(tx *ringcore.Tx, key []byte) (Status, bool, error) {
	store, found := record.OpenOf(tx, key)
	if err := cmp.Or(tx.Err(), checkState(f.State)); err != nil || !found {
		return Status{}, false, err
	}
	run := store.Run(tx.Service())
	if !selects(f.Workflow, run.Header.Workflow) || !selects(f.State, State(run.Header.State)) {
		return Status{}, false, nil
	}
	return listedRunOf(run).Status, true, tx.Err()
}

func selects[T ~string](filter, value T) bool { return filter == "" || filter == value }

// runSearch is the arguments of the console's listing, which counts and orders the runs in one scan.
type runSearch struct {
	Workflow string `json:"workflow,omitempty"`
	Key      string `json:"key,omitempty"`   // a part of it
	State    State  `json:"state,omitempty"` // or retrying
	After    string `json:"after,omitempty"` // a listedRun.Position
	Limit    int    `json:"limit"`

	// Retrying has the keys with a task that waits for its next try. Only the pending calls tell that.
	Retrying map[string]bool `json:"retrying,omitempty"`
}

const maxListedRuns = 1000

// Runs are also counted in these groups, beside their states.
const (
	allRuns        State = "all"
	retrying       State = "retrying"
	needsAttention State = "attention"
)

// runPage is the reply to a runSearch.
type runPage struct {
	Workflows map[string]int `json:"workflows"` // counts the runs that Key selects
	Counts    map[State]int  `json:"counts"`    // those that Workflow selects too
	Runs      []*listedRun   `json:"runs"`      // one beyond the Limit says that there are more
}

type listedRun struct {
	Status
	Key      string      `json:"key"`
	Position string      `json:"position"`          // orders the runs
	Retrying bool        `json:"retrying,omitzero"` // a task or an item has failed, and will be tried again
	Refused  bool        `json:"refused,omitzero"`  // it has failed with a business refusal
	Step     *StepStatus `json:"step,omitempty"`    // what it waits for
}

func (q runSearch) reducer() func(a, b runPage) runPage {
	first := typed.Top(q.Limit+1, func(a, b *listedRun) int { return cmp.Compare(a.Position, b.Position) })
	byWorkflow := typed.GroupBy[string](typed.Sum[int])
	byState := typed.GroupBy[State](typed.Sum[int])
	return func(a, b runPage) runPage {
		return runPage{Workflows: byWorkflow(a.Workflows, b.Workflows), Counts: byState(a.Counts, b.Counts), Runs: first(a.Runs, b.Runs)}
	}
}

func (q runSearch) check() error {
	switch {
	case q.Limit < 0 || q.Limit > maxListedRuns:
		return ringcore.Errorf(ringcore.CodeBadRequest, "the limit is %d: choose 0 to %d", q.Limit, maxListedRuns)
	case q.State == retrying:
		return nil
	}
	return checkState(q.State)
}

// ReadKey returns the page of one run.
func (q runSearch) ReadKey(tx *ringcore.Tx, key []byte) (page runPage, counts bool, _ error) {
	if err := q.check(); err != nil || !strings.Contains(string(key), q.Key) {
		return page, false, err
	}
	store, found := record.OpenOf(tx, key)
	if !found {
		return page, false, tx.Err()
	}
	run := store.Run(tx.Service())
	page.Workflows = map[string]int{run.Header.Workflow: 1}
	if !selects(q.Workflow, run.Header.Workflow) {
		return page, true, nil
	}
	listed := listedRunOf(run)
	listed.Key = string(key)
	listed.Reason = fmt.Sprintf("%.300s", listed.Reason)
	listed.Retrying = q.Retrying[listed.Key] && !run.Header.State.Ended()
	listed.findStep(run)
	listed.Position = fmt.Sprintf("%d.%019d.%s", listed.rank(q), math.MaxInt64-run.Header.Started, key)
	page.Counts = listed.groups()
	if page.Counts[cmp.Or(q.State, allRuns)] > 0 && listed.Position > q.After {
		page.Runs = []*listedRun{listed}
	}
	return page, true, tx.Err()
}

func listedRunOf(run record.Run) *listedRun {
	listed := &listedRun{Status: statusOf(run.Header)}
	if listed.State != Failed {
		return listed
	}
	summary, _ := run.Store.Summary()
	if problem := summary.Problem; problem != nil {
		listed.Reason = fmt.Sprintf("%.300s", problem.Error())
		listed.Refused = problem.Status < 500 && !listed.Exhausted
	}
	return listed
}

// findStep takes the first batch with items that are retrying, or else the first step that is awaited.
func (l *listedRun) findStep(run record.Run) {
	if run.Header.State.Ended() {
		return
	}
	for _, s := range run.Store.LoadSteps() {
		if s.Done() || s.Kind == record.FirstStep {
			continue
		}
		if s.Kind == record.EachStep {
			s.LoadBatchOf(run.Store)
		}
		status := statusOfStep(run.Tx, run.Header, s)
		if status.Batch != nil && status.Batch.Retrying > 0 {
			l.Retrying = true
			l.Step = &status
			return
		}
		if status.Awaited && l.Step == nil {
			l.Step = &status
		}
	}
}

func (l *listedRun) failedUnexpectedly() bool { return l.State == Failed && !l.Refused }

func (l *listedRun) groups() map[State]int {
	groups := map[State]int{allRuns: 1, l.State: 1}
	if l.Retrying {
		groups[retrying] = 1
	}
	if l.State == Held || l.failedUnexpectedly() || l.Retrying || l.Overdue {
		groups[needsAttention] = 1
	}
	return groups
}

// rank is lower for a run that an operator should see sooner.
func (l *listedRun) rank(q runSearch) int {
	return slices.Index([]bool{l.Key == q.Key, l.State == Held, l.failedUnexpectedly(), l.Retrying, l.Overdue, l.Refused, true}, true)
}
