package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has what the random programs need for runs that are named by their executions.

var (
	// brittle runs out of tries if its argument is 0, and else returns it.
	brittle = workflow.Workflow[int, int]{Service: "flows", Name: "brittle", Rerun: true}
	shatter = typed.Task[none, none]{Service: "flows", Name: "shatter"}

	// postNamed sends the ticket 0 and a cancel to one execution of the key that its own begins with.
	postNamed = typed.Command[string, none]{Service: "flows", Name: "post-named"}
	// killNamed is the route by which an operator kills one execution.
	killNamed = typed.Command[map[string]string, none]{Service: "flows", Name: "workflow.kill.only"}
)

func namedParts(resident bool) []workflow.Part {
	brittle := brittle
	brittle.Resident = resident
	onBrittle := func(w *workflow.Run, n int) (int, error) {
		if n == 0 {
			return 0, workflow.Do(w, shatter, none{}).Err()
		}
		return n, nil
	}
	onShatter := func(context.Context, typed.Run, none) (none, error) {
		return none{}, typed.Permanent(errors.New("shattered"))
	}
	onPostNamed := func(tx *ringcore.Tx, execution string) (none, error) {
		key := strings.TrimSuffix(string(tx.Key()), " post")
		return none{}, errors.Join(ticket.Only(execution).Command().Send(tx, key, 0), reader.Only(execution).CancelCommand().Send(tx, key, none{}))
	}
	return []workflow.Part{brittle.By(onBrittle), shatter.By(onShatter), postNamed.By(onPostNamed)}
}

// runNamed begins two readers under one key. The second returns op.stamp(op.N), unless an event for the first reaches it.
func (op operation) runNamed(w *workflow.Run, key string) (int, error) {
	first, err := workflow.Call(w, reader.BeginCommand(), key, op.stamp(stampUnit-1)).Wait()
	if err != nil {
		return 0, err
	}
	if err := workflow.Call(w, ticket.Only(first.Execution).Command(), key, op.stamp(stampUnit-1)).Err(); err != nil {
		return 0, err
	}
	posted := workflow.Call(w, postNamed, key+" post", first.Execution) // its events race with the second start
	second, err := workflow.Call(w, reader.BeginCommand(), key, op.stamp(op.N)).Wait()
	if err := errors.Join(err, posted.Err()); err != nil {
		return 0, err
	}
	return op.N, errors.Join(
		matches(workflow.Call(w, ticket.Only(first.Execution).Command(), key, 0).Err(), ringcore.ErrConflict),
		matches(workflow.Call(w, reader.Only(first.Execution).CancelCommand(), key, none{}).Err(), ringcore.ErrConflict),
		workflow.Call(w, ticket.Only(second.Execution).Command(), key, op.stamp(op.N)).Err())
}

// killAndBegin kills a run, before or after it has run out of tries, and replaces it.
func (op operation) killAndBegin(w *workflow.Run, key string) (int, error) {
	first, err := workflow.Call(w, brittle.BeginCommand(), key, 0).Wait()
	if err != nil {
		return 0, err
	}
	kill := func() error {
		return workflow.Call(w, killNamed, key, map[string]string{"execution": first.Execution}).Err()
	}
	if err := errors.Join(w.After(time.Duration(op.N%3)*time.Second).Err(), kill()); err != nil {
		return 0, err
	}
	if err := workflow.Call(w, brittle.BeginCommand(), key, op.N).Err(); err != nil {
		return 0, err
	}
	return op.N, matches(kill(), ringcore.ErrConflict)
}

// isOfNamedTicket reports whether a warning is about the ticket that runNamed posts in vain.
func isOfNamedTicket(warning string) bool {
	return strings.Contains(warning, ` named"`) && strings.Contains(warning, `signal "ticket" was dropped`)
}

// wantPastRunsOfPrograms checks what runNamed and killAndBegin have left: each pair of runs has ended in its own way.
func wantPastRunsOfPrograms(t *testing.T, c *ringcoretest.Cluster) {
	runs, err := workflow.List("flows").All(t.Context(), c.Node(0), workflow.Filter{})
	must(t, err)
	for _, present := range runs {
		f, isOurs := map[string]workflow.Workflow[int, int]{"named": reader, "killed": brittle}[present.Key[strings.LastIndex(present.Key, " ")+1:]]
		if !isOurs {
			continue
		}
		past, err := f.Past().Do(t.Context(), c.Node(0), present.Key, none{})
		if len(past)%2 != 1 || present.Value.State != workflow.Completed || present.Value.Cancels > 0 {
			t.Errorf("%s is %+v, after %+v, %v", present.Key, present.Value, past, err)
		}
		for i, run := range past {
			n, err := f.Only(run.Execution).Result(t.Context(), c.Node(0), present.Key)
			isFirstOfPair := n%stampUnit == stampUnit-1 || f == brittle && (run.Exhausted || errors.Is(err, workflow.ErrKilled))
			if isFirstOfPair != (i%2 == 0) || !isFirstOfPair && err != nil {
				t.Errorf("past run %d of %s has ended with %d, %v", i, present.Key, n, err)
			}
		}
	}
}

// firstRun is what the first run of a trial must still answer after its rerun.
type firstRun struct {
	execution string // empty unless it has come through Begin
	verdict   verdict
	err       error
}

func (x *trial) checkFirstRun(t *testing.T, c *ringcoretest.Cluster) {
	if x.first.execution == "" {
		return
	}
	got, err := interpret.Only(x.first.execution).Result(t.Context(), c.Node(0), x.key)
	if !errors.Is(err, x.first.err) || err == nil && got != x.first.verdict {
		t.Errorf("the first run of %s has ended with %+v, %v; want %+v", x.key, got, err, x.first)
	}
}

// begin starts the first run with Begin.
func (x *trial) begin(t *testing.T, c *ringcoretest.Cluster) error {
	begun, err := interpret.BeginCommand().Once("start").Do(t.Context(), c.Node(0), x.key, x.program)
	x.first = firstRun{execution: begun.Execution, verdict: verdict{Run: 1, Sum: x.sum}, err: x.err}
	if err == nil && begun.Joined {
		return fmt.Errorf("%s has joined a run", x.key)
	}
	return err
}
