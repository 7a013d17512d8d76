package replay

import "slices"

// Has is workflow.Run.Has.
func (r *Replay) Has(change string) bool {
	if r.Enter() != nil {
		return false
	}
	has, answered := r.Header.Changes[change]
	if !answered {
		if !r.Code.Changes[change] {
			r.Misfit("the change %q is not registered: pass it to workflow.Service(%q, …)", change, r.Service)
		}
		// The answer is no step, so code without the change fits every run that has not taken it.
		has = !r.wentPast() && r.Tx.Capability(r.Code.CapabilityOf(change)) > 0
		r.Header.AnswerChange(change, has)
	}
	if !slices.Contains(r.asked, change) {
		r.asked = append(r.asked, change)
		r.Header.Course.NoteChange(change, has, r.Taken)
	}
	return has
}

// wentPast reports whether an earlier turn has come further than this call has so far.
func (r *Replay) wentPast() bool {
	undoesLater := r.Header.Course.UndoFrom != nil && !r.Undoing
	return r.Taken < len(r.Steps) || r.behind || undoesLater || r.nextCanceledWait() != nil || r.Mode == detached
}

// forgetUnaskedChanges precedes each write. A release that was rolled back goes on without those changes, so Has must
// find the run past them when they return.
func (r *Replay) forgetUnaskedChanges() {
	for name := range r.Header.Changes {
		if !slices.Contains(r.asked, name) {
			r.Header.ForgetChange(name)
		}
	}
}

// CapabilityOf returns the capability which says that all members declare a change.
func (c *Code) CapabilityOf(change string) string { return c.Service + "." + change }
