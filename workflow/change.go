package workflow

import "github.com/ringcore/ringcore/typed"

// Change declares a change of a workflow's steps (a patch, or version marker), so that you can deploy it while runs are
// open. Pass it to [Service]. In the workflow function, take the new steps if [Run.Has] is true, and the old steps
// otherwise.
//
// Once no run uses the old steps, you can retire the change, in two releases of your program. The first removes the old
// steps, but still calls Has. The second removes that call and the Change. A single release is not enough: as soon as
// one node lacks the Change, Has is false on the nodes that are not upgraded yet, and they would send new runs down the
// old steps.
//
// When you remove the call of Has, do not also change the arguments of the steps that follow it. An open run that has
// taken those steps must pass them the same arguments in each replay, or it is held (suspended). The reason is that
// Ringcore has only the arguments to tell a retired change, whose new steps remain, from a rollback to the old steps.
//
// If you have deployed changed steps without a Change, use [Workflow.Earlier] to finish the runs that no longer match
// the code.
//
// Each Change is a capability (a feature that the cluster switches on once all nodes have it) with the name
// "SERVICE.NAME". To keep runs on the old steps even after all nodes are upgraded, start one node with --hold
// SERVICE.NAME=0.
type Change struct {
	Name string // of a-z, 0-9, '.', '_' and '-'; unique among the service's changes; keep it stable across releases
}

func (c Change) register(s *service) typed.Methods {
	s.code.Changes[c.Name] = true
	return typed.Methods{typed.Capability(s.code.CapabilityOf(c.Name))}
}

// Has reports whether this run should take the new steps of c. The answer is decided when the run first reaches this
// call. It is true if all nodes declare the change by then, so that any node can continue the run. It is false for a
// run that had passed this point before the call was added.
//
// Replays get the same answer. The run forgets it at a [Workflow.Restart], and also if it takes a step under code that
// lacks this call, as after a rollback.
func (w *Run) Has(c Change) bool { return w.replay.Has(c.Name) }
