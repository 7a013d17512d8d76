package workflow_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has the labels of the random programs, and the searches for them.

// label returns what a program passes to Run.Label before an operation. Since that follows from the operation's random fields,
// programs set, replace and remove labels at random.
func (op operation) label() (name, value string) {
	return fmt.Sprint("name", op.Kind%4), []string{"", "a", "b", "a \"<&>\" é", "a"}[op.N%5]
}

// labels returns those with which a run of p ends.
func (p program) labels() labels {
	all := labels{}
	for _, op := range p {
		name, value := op.label()
		all[name] = value
		if op.Kind == opFail || op.Kind == opAwaitCancel {
			break
		}
	}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	return all
}

// wantLabelsOfPrograms checks the labels of trials that have ended, and random searches against a listing of all runs.
func wantLabelsOfPrograms(t *testing.T, c *ringcoretest.Cluster, r *rand.Rand, trials []*trial) {
	s := story{c, t}
	for _, x := range trials {
		if status, err := interpret.Status().Do(t.Context(), c.Node(0), x.key, none{}); !maps.Equal(status.Labels, x.program.labels()) {
			t.Errorf("%s, %v has the labels %q, %v; want %q", x.key, x.program, status.Labels, err, x.program.labels())
		}
	}
	now := c.Now() // the schedule goes on starting runs
	runs, err := workflow.List("flows").All(t.Context(), c.Node(0), workflow.Filter{Workflow: interpret.Name})
	must(t, err)
	runs = slices.DeleteFunc(runs, func(run typed.Item[workflow.Status]) bool { return !strings.HasPrefix(run.Key, "run") })
	for range 8 {
		like := runs[r.IntN(len(runs))]
		q := workflow.Search{Workflow: interpret.Name, Labels: maps.Clone(like.Value.Labels), Before: now}
		delete(q.Labels, fmt.Sprint("name", r.IntN(4)))
		if r.IntN(2) == 0 {
			q.State = like.Value.State
		}
		if r.IntN(2) == 0 {
			q.Since = like.Value.Started
		}
		if r.IntN(2) == 0 {
			q.Parent = parentKeyOf(like.Key)
		}
		s.wantSearchToAgree(q, runs)
	}
}

// parentKeyOf undoes childKey. It returns "" for another key.
func parentKeyOf(key string) string { return key[:max(strings.LastIndex(key, "/"), 0)] }

// wantSearchToAgree leaves out the runs of the schedule, which may still be open.
func (s story) wantSearchToAgree(q workflow.Search, runs []typed.Item[workflow.Status]) {
	var got, want []string
	for _, run := range runs {
		hasLabels := true
		for name, value := range q.Labels {
			hasLabels = hasLabels && run.Value.Labels[name] == value
		}
		hasState := q.State == "" || q.State == run.Value.State
		hasParent := q.Parent == "" || q.Parent == parentKeyOf(run.Key)
		if hasLabels && hasState && hasParent && !run.Value.Started.Before(q.Since) {
			want = append(want, run.Key)
		}
	}
	found, err := workflow.Find("flows").All(s.t.Context(), s.Node(0), q)
	for _, run := range found {
		if strings.HasPrefix(run.Key, "run") {
			got = append(got, run.Key)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if err != nil || !slices.Equal(got, want) {
		s.t.Errorf("%+v finds %q, %v; want %q", q, got, err, want)
	}
}
