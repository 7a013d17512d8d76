package workflow

// ShouldRestart reports whether the run's journal is long enough for [Workflow.Restart]. Ask once in each round of a loop:
//
//	if w.ShouldRestart() {
//		return poll.Restart(cursor)
//	}
//
// It turns true at a quarter of any limit of the run, such as 500 steps or 2 MiB of outcomes, and stays true until the
// restart. If no round takes more than that, the journal never fills and the cluster's status never warns of it. The
// arguments of steps do not count.
//
// Steps before the loop run again after each restart. If they alone reach a quarter of a limit, a loop that asks before
// its first round restarts for ever. So ask after each round.
//
// It is no step, and every replay gets the same answers. So a release may add it to a loop without a [Change].
func (w *Run) ShouldRestart() bool { return w.replay.ShouldRestart() }
