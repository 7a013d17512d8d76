package vnodes

import "time"

// CountRun counts a run of a workflow that ends in this command, for the metric ringcore_workflow_runs_total. It takes
// effect when the command is committed, and only on the node that has run it.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (t *Tx) CountRun(workflow, outcome string) {
	if t.writable() {
		t.call().Writer.Workflows().CountRun(workflow, outcome)
	}
}

// MarkRun records that the run under t's key needs an operator, and replaces the key's earlier mark. Status and the metric
// ringcore_workflow_runs_stuck show it until [Tx.UnmarkRun], a purge, or the time until. Unlike a warning, a mark is
// stored with the command's writes, so it outlasts restarts. It needs an exact service.
//
// state is "failed" or "held". method names the step that ran out of tries, and is empty if none did.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (t *Tx) MarkRun(workflow, state, method string, until time.Time) {
	if c := t.call(); t.writable() {
		c.Err = c.Writer.Workflows().MarkRun(workflow, state, method, until)
	}
}

// UnmarkRun removes the mark of [Tx.MarkRun]. It writes nothing if the key has none.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (t *Tx) UnmarkRun() {
	if c := t.call(); t.writable() {
		c.Err = c.Writer.Workflows().UnmarkRun()
	}
}
