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
		// The answer is stored in the header, and adds no step to the journal. So after a rollback, code without the
		// change still matches every run that has not taken the new steps.
		has = !r.wentPast() && r.Tx.Capability(r.Code.CapabilityOf(change)) > 0
		r.Header.AnswerChange(change, has)
	}
	if !slices.Contains(r.asked, change) {
		r.asked = append(r.asked, change)
		r.Header.Course.NoteChange(change, has, r.Taken)
	}
	return has
}

// wentPast reports whether the function is still replaying: an earlier call of it has already got beyond the present
// point. A new answer of Has or ShouldRestart must then be false, to agree with the path that the run has taken.
func (r *Replay) wentPast() bool {
	undoesLater := r.Header.Course.UndoFrom != nil && !r.Undoing
	return r.Taken < len(r.Steps) || r.behind || undoesLater || r.nextCanceledWait() != nil || r.Mode == detached
}

// forgetUnaskedChanges is called before each write to the journal. It deletes the stored answers for the changes that
// this code has not asked about. After a rollback, such code takes the old steps. If the change is deployed again, a
// stored true would send the replay down the new steps, which the journal lacks.
func (r *Replay) forgetUnaskedChanges() {
	for name := range r.Header.Changes {
		if !slices.Contains(r.asked, name) {
			r.Header.ForgetChange(name)
		}
	}
}

// CapabilityOf returns the capability which says that all members declare a change.
func (c *Code) CapabilityOf(change string) string { return c.Service + "." + change }
