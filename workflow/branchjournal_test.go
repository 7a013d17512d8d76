package workflow_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// The order in which branches go on is a stored format. This file replays runs that release 10 has recorded. Never change their
// function or their file: a release that cannot replay them would hold its users' open runs.

const recordedRunsFile = "testdata/branches.json"

// recordedRun is an open run: the entries of its key's maps, and the order that its function had seen.
type recordedRun struct {
	Order string
	Maps  map[string][]recordedEntry
}

type recordedEntry struct{ Key, Value []byte }

var (
	ordered  = workflow.Workflow[int, string]{Service: "flows", Name: "ordered"}
	lastWait = workflow.Signal[int]{Service: "flows", Name: "finish"}
	loadRun  = typed.Command[recordedRun, none]{Service: "flows", Name: "load-run"}
	saveRun  = typed.Query[none, recordedRun]{Service: "flows", Name: "save-run"}
)

// onOrdered meets each rule of the order. The bits of n choose which of two events comes first.
func onOrdered(w *workflow.Run, n int) (string, error) {
	var order []string
	pass := func(name string, err error) {
		order = append(order, fmt.Sprint(name, map[bool]string{true: "!"}[err != nil]))
	}
	soon := func(bit int) int { return 1 + 2*(n>>bit&1) }
	shared := w.After(2 * time.Second)
	for _, name := range []string{"a", "b"} {
		branch(w, name, func() error {
			pass(name+" shared", shared.Err())
			pass(name+" signal", number.Next(w).Err())
			pass(name+" until", w.Until(func() bool { return len(order) > 8 }))
			return nil
		})
	}
	loser := branch(w, "loser", func() error {
		defer pass("loser left", nil)
		w.Undo(func() error { pass("loser undone", sleep(w, soon(0))); return nil })
		return workflow.Do(w, nap, 100*soon(1)).Err()
	})
	fails := branch(w, "fails", func() error {
		w.Undo(func() error { pass("skipped", never.Next(w).Err()); return nil })
		_, err := workflow.Each(w, nap, []int{50, 100 * soon(2)}, workflow.Pace{})
		pass("batch", err)
		return errGivenUp
	})
	branch(w, "race", func() error {
		winner, err := w.First(loser, w.After(2*time.Second), number.Next(w))
		pass(fmt.Sprint("race ", winner == loser), err)
		loser.Cancel()
		pass("loser", loser.Err())
		return nil
	})
	pass("canceled", w.Until(func() bool { return false }))
	w.Canceled()
	pass("fails", fails.Err())
	text := strings.Join(order, ", ")
	_, err := workflow.Update(w, "order", func(seen *string) (none, error) {
		*seen = text
		return none{}, nil
	})
	return text, errors.Join(err, lastWait.Next(w).Err())
}

func recordingParts() []workflow.Part {
	onLoad := func(tx *ringcore.Tx, run recordedRun) (none, error) {
		for name, all := range run.Maps {
			for _, e := range all {
				tx.Map(name).Put(e.Key, e.Value)
			}
		}
		return none{}, nil
	}
	onSave := func(tx *ringcore.Tx, order string, _ none) (recordedRun, error) {
		run := recordedRun{Order: order, Maps: make(map[string][]recordedEntry)}
		for _, name := range []string{"workflow", "workflow.header", "workflow.steps", "workflow.values", "workflow.signals"} {
			for key, value := range tx.Map(name).Ascend(nil, nil) {
				run.Maps[name] = append(run.Maps[name], recordedEntry{[]byte(string(key)), []byte(string(value))})
			}
		}
		return run, nil
	}
	return []workflow.Part{ordered.By(onOrdered), lastWait, nap.By(onNap), loadRun.By(onLoad), saveRun.By(typed.Read(onSave))}
}

// record lets a run come to its last wait. Bits 3 and 4 of n choose when its signals and its cancel come.
func (s story) record(n int) recordedRun {
	ctx, key := s.t.Context(), fmt.Sprint("new ", n)
	must(s.t, ordered.Start(ctx, s.Node(0), key, n))
	for i, event := range []func(){
		func() { s.signal(key, 1) },
		func() { s.signal(key, 2) },
		func() { s.do(ordered.Cancel, key) },
		func() { s.signal(key, 3) },
	} {
		time.Sleep(time.Duration(300+900*(n>>(3+i%2)&1)) * time.Millisecond)
		event()
	}
	time.Sleep(10 * time.Second)
	s.do(ordered.SkipUndo, key)
	time.Sleep(time.Second)
	run, err := saveRun.Do(ctx, s.Node(0), key, none{})
	must(s.t, err)
	return run
}

func TestRecordedBranchesReplayInTheirOrder(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		var runs []recordedRun
		for _, n := range []int{0, 7, 10, 13, 19, 24, 31} {
			runs = append(runs, s.record(n))
		}
		if _, err := os.Stat(recordedRunsFile); testenv.Update() && err != nil {
			text, err := json.Marshal(runs)
			must(t, errors.Join(err, os.WriteFile(recordedRunsFile, append(text, '\n'), 0o600)))
		}
		text, err := os.ReadFile(recordedRunsFile)
		must(t, err)
		var recorded []recordedRun
		must(t, json.Unmarshal(text, &recorded))
		orders := make(map[string]bool)
		for i, run := range append(recorded, runs...) {
			key := fmt.Sprint("loaded ", i)
			_, err := loadRun.Do(t.Context(), s.Node(0), key, run)
			must(t, errors.Join(err, lastWait.Send(t.Context(), s.Node(0), key, 0)))
			if status, _ := ordered.Status().Do(t.Context(), s.Node(0), key, none{}); status.State != workflow.Completed {
				t.Fatalf("run %d is %s: %s", i, status.State, status.Reason)
			}
			if got, err := ordered.Result(t.Context(), s.Node(0), key); got != run.Order {
				t.Errorf("run %d replays as\n%s, %v, and was recorded as\n%s", i, got, err, run.Order)
			}
			orders[run.Order] = true
		}
		if len(orders) < len(recorded)-1 {
			t.Errorf("%d recorded runs have only %d orders", len(recorded), len(orders))
		}
	}, recordingParts()...)
}
