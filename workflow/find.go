package workflow

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/roster"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Label gives the run a label, by which [Find], the command line and the console find it. A later call with the same name
// replaces the value, and an empty value removes the label.
//
//	w.Label("customer", order.Customer)
//
// Label is not a step, so you can add it to a function that has open runs. Labels are stored when the function next waits or
// returns, so those set before its first step exist when [Workflow.Start] returns. They stay through a Restart or a retry, and
// are deleted with the run. Children do not inherit them, and end users do not see them.
//
// A name is silently truncated to 64 bytes and a value to 255, in searches too. A run has at most 16 labels. A 17th label, or
// one without a name, is dropped, and bytes that are not UTF-8 are replaced. In these three cases the run goes on, and
// "ringcore cluster status" warns.
func (w *Run) Label(name, value string) { w.replay.Label(name, value) }

// Search selects the runs that match all of its fields. An empty field selects all.
type Search struct {
	Workflow string            `json:"workflow,omitempty"`
	State    State             `json:"state,omitempty"`
	Labels   map[string]string `json:"labels,omitempty"` // see [Run.Label]; an empty name or value is refused
	Since    time.Time         `json:"since,omitzero"`   // the run has started at or after this time
	Before   time.Time         `json:"before,omitzero"`  // the run has started before this time
	Parent   string            `json:"parent,omitempty"` // the key of a parent that started this run, or joined it while it was open
}

// Find returns the query that searches a service's runs, but not the past runs of their keys. Its items are like those of [List].
//
//	runs, err := workflow.Find("orders").All(ctx, node, workflow.Search{Labels: map[string]string{"customer": "acme"}})
//
// A search by label, start or parent scans the headers of all runs that are kept. That suits operators and occasional jobs.
// For a lookup on each page view, use a typed.Index.
//
// Until all nodes have the capability workflow-labels, Find fails with ringcore.ErrNotSupported. End users cannot call it.
func Find(service string) typed.Cover[Search, Status] {
	// List cannot take these fields: a node of release 9 would ignore them, and return every run.
	// One replica is enough, since it answers only once it has caught up with its leader.
	return typed.Cover[Search, Status]{Service: service, Name: runcalls.FindQuery, Quorum: ringcore.One}
}

// runFinder is a Search with the methods by which a replica selects and reads the matching keys.
type runFinder Search

// needsScan reports whether f has a field by which the roster, the replica's list of runs by state, cannot select.
func (f runFinder) needsScan() bool {
	return len(f.Labels) > 0 || !f.Since.IsZero() || !f.Before.IsZero() || f.Parent != ""
}

func (f runFinder) check(tx *ringcore.Tx) error {
	if tx.Capability(record.LabelsCapability) == 0 { // an older leader sets no labels, so runs would be missing
		return needsCapability("a search of runs", record.LabelsCapability)
	}
	for name, value := range f.Labels {
		if name == "" || value == "" {
			return ringcore.Errorf(ringcore.CodeBadRequest, "no run has a label with an empty name or value, such as %.100q=%.100q: "+
				"give both, or leave the label out of the search", name, value)
		}
	}
	return checkState(f.State)
}

// SelectKeys returns the matching keys from the roster; known is false if the search needs a scan. An invalid search fails tx.
func (f runFinder) SelectKeys(tx *ringcore.Tx) (keys []string, _ Status, known bool) {
	if err := f.check(tx); err != nil {
		tx.Fail(err)
		return nil, Status{}, true
	}
	keys, known = f.askRoster(tx)
	return keys, Status{}, known
}

func (f runFinder) askRoster(tx *ringcore.Tx) (keys []string, known bool) {
	if f.State == "" || f.State == Completed || f.needsScan() {
		return nil, false
	}
	return keysOf(tx, func(c roster.Class) bool { return State(c.State) == f.State && selects(f.Workflow, c.Workflow) })
}

// ScanKeys scans the runs' headers, and tells visit which keys may match. ReadKey makes the exact check.
func (f runFinder) ScanKeys(tx *ringcore.Tx, from []byte, visit func(key []byte, worthReading bool) bool) {
	sieve := f.sieve()
	for name, value := range f.Labels {
		sieve.RequireLabel(record.NewLabel(name, value))
	}
	if f.Parent != "" {
		sieve.RequireParent(f.Parent)
	}
	scanRuns(tx, from, sieve.Passes, visit)
}

func (f runFinder) sieve() record.Sieve {
	return record.Sieve{Workflow: f.Workflow, State: record.State(f.State), Since: f.Since, Before: f.Before}
}

// ReadKey returns the status of the key's run, if that matches.
func (f runFinder) ReadKey(tx *ringcore.Tx, key []byte) (Status, bool, error) {
	store, found := record.OpenOf(tx, key)
	run := store.Run(tx.Service())
	if !found || !f.matches(run.Header) {
		return Status{}, false, tx.Err()
	}
	status := listedRunOf(run, key).Status
	status.Execution = store.Execution()
	return status, true, tx.Err()
}

func (f runFinder) matches(h *record.Header) bool {
	for name, value := range f.Labels {
		if l := record.NewLabel(name, value); h.Labels[l.Name] != l.Value {
			return false
		}
	}
	isParent := func(p parentRun) bool { return p.Key == f.Parent }
	if f.Parent != "" && !slices.ContainsFunc(parentsOf(h), isParent) {
		return false
	}
	sieve := f.sieve()
	return selects(f.Workflow, h.Workflow) && selects(f.State, State(h.State)) && sieve.Spans(h.Started)
}
