package workflow

import "github.com/ringcore/ringcore/typed"

// Change declares a change of a workflow's steps, so that it can be deployed while runs are in flight. Pass it to
// [Service], and put the new steps behind [Run.Has].
//
// Once no run from before the change is left, retire it in two releases. The first removes the old steps, and still
// calls Has. The second removes that call and the Change. In a single release, the nodes that are upgraded last would
// send new runs down the old steps.
//
// Ringcore can distinguish a retired change from a rolled-back one only by the arguments of its steps. So once the
// call of Has is removed, the steps that a run took after that call must replay with the same arguments, or the run
// is held (suspended).
//
// If changed steps were deployed without a Change, [Workflow.Earlier] finishes the runs that no longer fit.
//
// A Change is the capability "SERVICE.NAME". Starting one node with --hold SERVICE.NAME=0 keeps runs on the old
// steps.
type Change struct {
	Name string // of a-z, 0-9, '.', '_' and '-'; unique among the service's changes; keep it stable across releases
}

func (c Change) register(s *service) typed.Methods {
	s.code.Changes[c.Name] = true
	return typed.Methods{typed.Capability(s.code.CapabilityOf(c.Name))}
}

// Has reports whether this run should take the new steps of c. It is true if all nodes declare the change when the
// run first reaches this call, so that any node can continue the run. The run keeps that answer until a Restart, or
// until it takes a step under a release without the change.
func (w *Run) Has(c Change) bool { return w.replay.Has(c.Name) }
