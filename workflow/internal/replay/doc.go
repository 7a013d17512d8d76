// Package replay calls a workflow's function against its journal, which is the list of the steps that the run has
// taken.
//
// A turn is one command of a run: it stores an event, and calls the function. To hold a run is to suspend it until
// other code is deployed, or an operator helps it. A dry run is a call of the function that changes nothing.
//
// Begin with [Replay], and then replay.go: [Replay.Take] returns a recorded step or begins a new one, and
// [Replay.Await] ends the call at a step without an outcome. The matcher holds a run whose code does not fit its
// journal, the [Judge] picks the winner of a workflow.Run.First, and the [Checker] looks for nondeterminism in tests.
//
// A function may begin branches, which are coroutines: see branch.go. A call without them passes through none of the branch files.
//
// [Replay.Execute] calls the function on a goroutine of its own, and waits for it. With Workflow.Resident that
// goroutine may stay blocked between turns, and the node's vnode host then owns it: see resident.go. The package knows
// nothing of schedules, or of how a retry is planned.
package replay
