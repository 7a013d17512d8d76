package slot

import (
	"time"

	"github.com/ringcore/ringcore/internal/services/roster"
	"github.com/ringcore/ringcore/internal/services/txstate"
)

// watchedWorkflows is a workflowHost as a handler that can be abandoned has it; see watchedHost.
type watchedWorkflows struct{ t *commandTx }

func (w watchedWriter) Workflows() txstate.Workflows { return watchedWorkflows(w) }

func (w watchedWorkflows) CountRun(workflow, outcome string) {
	defer w.t.runner().Leave(w.t.runner().Enter())
	workflowHost{w.t}.CountRun(workflow, outcome)
}

func (w watchedWorkflows) MarkRun(workflow, state, method string, until time.Time) error {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.MarkRun(workflow, state, method, until)
}

func (w watchedWorkflows) UnmarkRun() error {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.UnmarkRun()
}

func (w watchedWorkflows) WakeTask(name string) (written int, err error) {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.WakeTask(name)
}

func (w watchedWorkflows) LiftPause(name string) (lifted bool, err error) {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.LiftPause(name)
}

func (w watchedWorkflows) LiftPauses(task string) int {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.LiftPauses(task)
}

func (w watchedWorkflows) PauseOf(task, group string) time.Duration {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.PauseOf(task, group)
}

func (w watchedWorkflows) WatchGroup(task, group string) {
	defer w.t.runner().Leave(w.t.runner().Enter())
	workflowHost{w.t}.WatchGroup(task, group)
}

func (w watchedWorkflows) GroupIsBlocked(task, group string) bool {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.GroupIsBlocked(task, group)
}

func (w watchedWorkflows) GroupOf(task []byte) string {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.GroupOf(task)
}

func (w watchedWorkflows) FailedTries() txstate.FailedTries {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.FailedTries()
}

func (w watchedWorkflows) MayGrow(task func() []byte) bool {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.MayGrow(task)
}

func (w watchedWorkflows) NoteFailing(f *txstate.Failing) error {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.NoteFailing(f)
}

func (w watchedWorkflows) Traceparent() string {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.Traceparent()
}

func (w watchedWorkflows) StartRunTrace(start txstate.RunStart) txstate.RunTrace {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.StartRunTrace(start)
}

func (w watchedWorkflows) JoinRunTrace(stored txstate.RunTrace) {
	defer w.t.runner().Leave(w.t.runner().Enter())
	workflowHost{w.t}.JoinRunTrace(stored)
}

func (w watchedWorkflows) TraceRunStop(stop txstate.RunStop) {
	defer w.t.runner().Leave(w.t.runner().Enter())
	workflowHost{w.t}.TraceRunStop(stop)
}

func (w watchedWorkflows) MuteRunTrace() {
	defer w.t.runner().Leave(w.t.runner().Enter())
	workflowHost{w.t}.MuteRunTrace()
}

func (w watchedWorkflows) TakeResident() txstate.Resident {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.TakeResident()
}

func (w watchedWorkflows) KeepResident(r txstate.Resident, bytes int64) bool {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return workflowHost{w.t}.KeepResident(r, bytes)
}

func (w *watchedHost) SelectRuns(q *roster.Query) (*roster.Selection, error) {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.SelectRuns(q)
}

func (w *watchedHost) ScanRuns(from []byte, wanted func([]byte) bool, visit func([]byte, bool) bool) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.ScanRuns(from, wanted, visiting(w.runner, visit))
}

func (w *watchedHost) FailingTask(key []byte, name string) (*txstate.Failing, error) {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.FailingTask(key, name)
}
