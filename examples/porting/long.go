package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var refresh = workflow.Workflow[string, int]{Service: "sync", Name: "refresh", StopOnCancel: true, Rerun: true}

var poll = workflow.Workflow[string, none]{Service: "sync", Name: "poll", StopOnCancel: true, Resident: true}

func onPoll(w *workflow.Run, table string) (none, error) {
	for !w.ShouldRestart() {
		if err := workflow.Do(w, copyRows, table).Err(); err != nil {
			return none{}, err
		}
		if err := w.After(time.Minute).Err(); err != nil {
			return none{}, err
		}
	}
	return poll.Restart(table)
}

var backUp = workflow.Workflow[[]string, none]{Service: "sync", Name: "back-up", StopOnCancel: true}

func onBackUp(w *workflow.Run, tables []string) (none, error) {
	return workflow.Do(w, copyMany, tables).Wait()
}

var copyMany = typed.Task[[]string, none]{Service: "sync", Name: "copy-many", Heartbeat: 30 * time.Second}

func copyEach(rows copier) typed.Method {
	return copyMany.By(func(ctx context.Context, run typed.Run, tables []string) (none, error) {
		for _, table := range tables {
			if _, err := rows(ctx, run, table); err != nil {
				return none{}, err
			}
			typed.Beat(ctx, "copied "+table)
		}
		return none{}, nil
	})
}

var errNoTable = typed.NewError("no_table", 404)

func translateErrors(ctx context.Context, _ typed.Run, task string, next func(context.Context) error) error {
	err := next(ctx)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w in %s: %v", errNoTable, task, err)
	}
	return err
}
