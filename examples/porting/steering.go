package main

import (
	"time"

	"github.com/ringcore/ringcore/workflow"
)

var copyInTime = workflow.Workflow[string, int]{Service: "sync", Name: "copy-in-time", StopOnCancel: true, Rerun: true, Timeout: time.Hour}

var (
	catchUp = workflow.Workflow[none, none]{Service: "sync", Name: "catch-up", StopOnCancel: true, Rerun: true}
	changed = workflow.Signal[string]{Service: "sync", Name: "changed"}
)

func onCatchUp(w *workflow.Run, _ none) (none, error) {
	table, err := changed.Next(w).Wait()
	if err != nil {
		return none{}, err
	}
	return none{}, workflow.Do(w, copyRows, table).Err()
}

var handOff = workflow.Workflow[string, none]{Service: "sync", Name: "hand-off", StopOnCancel: true}

func onHandOff(w *workflow.Run, table string) (none, error) {
	if err := workflow.Call(w, copyTable.Command(), w.Key()+"/"+table, table).Err(); err != nil {
		return none{}, err
	}
	return approved.Next(w).Wait()
}

var supervise = workflow.Workflow[string, int]{Service: "sync", Name: "supervise", StopOnCancel: true}

func onSupervise(w *workflow.Run, table string) (int, error) {
	child := workflow.Child(w, copyTable, w.Key()+"/"+table, table)
	for !w.ShouldRestart() {
		first, err := w.First(child, w.After(time.Minute))
		if err != nil {
			return 0, err
		}
		if first == child {
			return child.Wait()
		}
	}
	return supervise.Restart(table)
}
