package workflow

import (
	"fmt"
	"maps"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Change declares a change of a workflow's steps, so that it can be deployed while runs are in flight. Pass it to
// [Service], and put the new steps behind [Run.Has].
//
// Once no run from before the change is left, retire it in two releases. The first removes the old steps, and still
// calls Has. The second removes that call and the Change. In a single release, the nodes that are upgraded last would
// send new runs down the old steps.
//
// It is the capability "SERVICE.NAME". A node that holds that at 0 keeps all runs on the old steps.
type Change struct {
	Name string // of a-z, 0-9, '.', '_' and '-'; unique among the service's changes, for ever
}

func (c Change) capability(s *service) string { return s.name + "." + c.Name }

func (c Change) register(s *service) typed.Methods {
	s.changes[c.Name] = true
	return typed.Methods{typed.Capability(c.capability(s))}
}

// Has reports whether this run takes the new steps of c. It does if all members have the change when the run first
// gets here, so that any next leader knows those steps. The answer then stays, until a Restart or until a release
// without the change takes a step.
func (w *Run) Has(c Change) bool {
	w.enter()
	if has, answered := w.header.Changes[c.Name]; answered {
		return has
	}
	if !w.service.changes[c.Name] {
		w.misfit("the change %q is not registered: pass it to workflow.Service(%q, …)", c.Name, w.service.name)
	}
	// The answer is no step, so code without the change fits every run that has not taken it.
	wentPast := w.taken < len(w.steps) || w.waitedHere()
	has := !wentPast && w.tx.Capability(c.capability(w.service)) > 0
	if w.header.Changes == nil {
		w.header.Changes = make(map[string]bool)
	}
	w.header.Changes[c.Name] = has
	return has
}

// forgetUnknownChanges follows each new step. A release that was rolled back has taken it without those changes, so
// Has must find the run past them when they return.
func (w *Run) forgetUnknownChanges() {
	maps.DeleteFunc(w.header.Changes, func(name string, _ bool) bool { return !w.service.changes[name] })
}

// waitedHere reports whether a cancellation has ended a wait that lies further on, before any further step.
func (w *Run) waitedHere() bool { return w.header.CanceledAt != nil && !w.sawCancel }

// check is for "service check": it fails if this release would hold the key's run.
func (s *service) check(tx *ringcore.Tx) error {
	t := s.openRunning(tx)
	if t == nil {
		return tx.Err()
	}
	o, _, _ := origins.Get(tx, originKey)
	w := t.dryRun(o, loadSteps(tx))
	_, _ = w.execute() // a run may fail; what matters is whether it fits
	if tx.Err() == nil && w.stopped == misfits {
		return fmt.Errorf("its run of %s would be held: %s", o.Workflow, w.reason)
	}
	return tx.Err()
}
