package workflow

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/typed"
)

// warnOfCopy warns if a batch is given a copy of a task with other options. Task.Ask does that for a single step.
func warnOfCopy[A, R any](w *Run, task typed.Task[A, R]) {
	declared, _ := w.service.code.Methods.TaskPolicy(wire.AppendString(nil, task.Name)) // Each has checked that it is there
	options := txstate.TaskOptions{Timeout: task.Timeout, Heartbeat: task.Heartbeat, Retry: txstate.TaskRetry(task.Retry), AtMostOnce: task.AtMostOnce}
	options.WorkerTimeout = task.WorkerTimeout
	if text := declared.WarningOfCopy(options); text != "" {
		w.replay.Tx.Warn(ringcore.Warning{Kind: taskcall.CopyWarning, Subject: declared.Name, Text: text})
	}
}
