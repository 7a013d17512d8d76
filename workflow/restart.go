package workflow

// ShouldRestart reports whether the run's journal (event history) has grown so long that the function should return
// [Workflow.Restart] (continue-as-new). Call it before each round of a loop:
//
//	if w.ShouldRestart() {
//		return poll.Restart(cursor)
//	}
//
// It becomes true when the run has used a quarter of any of its limits, such as 500 steps or 2 MiB of their results,
// and stays true until the restart. The arguments of steps do not count. If no single round uses more than a quarter of
// a limit, and neither do the steps before the loop, the journal never fills, and "ringcore cluster status" never warns
// of its length.
//
// The first call after a start or a restart always returns false, and so do further calls until the function has taken
// a step or waited for one. So the loop does at least one round between two restarts, however much the steps before it
// have used.
//
// The call adds no step to the journal, and every replay gets the same answers. So you can add it to a loop that has
// open runs without declaring a [Change].
func (w *Run) ShouldRestart() bool { return w.replay.ShouldRestart() }
