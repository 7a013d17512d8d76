package main

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var (
	copyTable = workflow.Workflow[string, int]{Service: "sync", Name: "copy-table", StopOnCancel: true}
	copyRows  = typed.Task[string, int]{Service: "sync", Name: "copy-rows", Timeout: time.Hour, Retry: typed.Retry{For: typed.Forever}}
)

func onCopyTable(w *workflow.Run, table string) (int, error) {
	return workflow.Do(w, copyRows, table).Wait()
}

var copyAll = workflow.Workflow[[]string, int]{Service: "sync", Name: "copy-all", StopOnCancel: true}

func onCopyAll(w *workflow.Run, tables []string) (int, error) {
	var children []*workflow.Future[int]
	for _, table := range tables {
		children = append(children, workflow.Child(w, copyTable, w.Key()+"/"+table, table))
	}
	total := 0
	for _, child := range children {
		rows, err := child.Wait()
		if err != nil {
			return 0, err
		}
		total += rows
	}
	return total, nil
}

var (
	migrate  = workflow.Workflow[string, int]{Service: "sync", Name: "migrate", StopOnCancel: true}
	approved = workflow.Signal[none]{Service: "sync", Name: "approved"}
	sampling = workflow.Change{Name: "sampling"}

	errNotApproved = typed.NewError("not_approved", 409)
)

func onMigrate(w *workflow.Run, table string) (int, error) {
	late := w.After(48 * time.Hour)
	first, err := w.First(approved.Next(w), late)
	if err != nil {
		return 0, err
	}
	if first == late {
		return 0, errNotApproved
	}
	if w.Has(sampling) {
		sample := copyRows.With(typed.TaskOptions{Timeout: 10 * time.Second, Within: 5 * time.Minute})
		if err := workflow.Do(w, sample, table).Err(); err != nil {
			return 0, err
		}
	}
	return workflow.Do(w, copyRows, table).Wait()
}

// Progress is the state of the key of a run of onboard.
type Progress struct{ Phase string }

var onboard = workflow.Workflow[string, none]{Service: "sync", Name: "onboard", StopOnCancel: true}

func onOnboard(w *workflow.Run, table string) (none, error) {
	w.Label("table", table)
	if err := setPhase(w, "copying"); err != nil {
		return none{}, err
	}
	if err := workflow.Do(w, copyRows, table).Err(); err != nil {
		return none{}, err
	}
	return none{}, setPhase(w, "ready")
}

var progress = typed.Query[none, Progress]{Service: "sync", Name: "progress"}

func setPhase(w *workflow.Run, phase string) error {
	_, err := workflow.Update(w, phase, func(p *Progress) (none, error) {
		p.Phase = phase
		return none{}, nil
	})
	return err
}

func onProgress(_ *ringcore.Tx, p Progress, _ none) (Progress, error) { return p, nil }
