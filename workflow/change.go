package workflow

import (
	"slices"

	"github.com/ringcore/ringcore/typed"
)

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
// A Change is the capability "SERVICE.NAME". Starting one node with --hold SERVICE.NAME=0 keeps runs on the old
// steps.
type Change struct {
	Name string // of a-z, 0-9, '.', '_' and '-'; unique among the service's changes; keep it stable across releases
}

func (c Change) capability(s *service) string { return s.name + "." + c.Name }

func (c Change) register(s *service) typed.Methods {
	s.changes[c.Name] = true
	return typed.Methods{typed.Capability(c.capability(s))}
}

// Has reports whether this run should take the new steps of c. It is true if all nodes declare the change when the
// run first reaches this call, so that any node can continue the run. The run keeps that answer until a Restart, or
// until it takes a step under a release without the change.
func (w *Run) Has(c Change) bool {
	if w.enter() != nil {
		return false
	}
	has, answered := w.header.Changes[c.Name]
	if !answered {
		if !w.service.changes[c.Name] {
			w.misfit("the change %q is not registered: pass it to workflow.Service(%q, …)", c.Name, w.service.name)
		}
		// The answer is no step, so code without the change fits every run that has not taken it.
		has = !w.wentPast() && w.tx.Capability(c.capability(w.service)) > 0
		put(&w.header.Changes, c.Name, has)
	}
	if !slices.Contains(w.asked, c.Name) {
		w.asked = append(w.asked, c.Name)
		w.header.Course.noteChange(c.Name, has, w.taken)
	}
	return has
}

// wentPast reports whether an earlier turn has come further than this call has so far.
func (w *Run) wentPast() bool {
	undoesLater := w.header.Course.UndoFrom != nil && !w.undoing
	return w.taken < len(w.steps) || w.behind || undoesLater || w.nextCanceledWait() != nil || w.mode == detached
}

// forgetUnaskedChanges precedes each write. A release that was rolled back goes on without those changes, so Has must
// find the run past them when they return.
func (w *Run) forgetUnaskedChanges() {
	for name := range w.header.Changes {
		if !slices.Contains(w.asked, name) {
			delete(w.header.Changes, name)
			delete(w.header.Course.ChangedFrom, name)
		}
	}
}

// unaskedChange returns a change under which s was taken, and for which this code has not called Has; "" if there is none.
func (w *Run) unaskedChange(s *step) string {
	for _, name := range w.header.changesOf(s) {
		_, placed := w.header.Course.ChangedFrom[name] // release 4 does not record where it has asked
		asksLater := !placed && w.service.changes[name]
		if !asksLater && !slices.Contains(w.asked, name) {
			return name
		}
	}
	return ""
}
