package record

import "slices"

// Disown notes that the step p will never be retried. It reports whether that has changed the header. startedIt says that
// p's key has started this very run.
//
// A run forgets its former parents once somebody else has retried or cancelled it. Only its origin then tells them.
func (h *Header) Disown(p Parent, startedIt bool) (changed bool) {
	known := slices.Concat(h.Parents, h.FormerParents, h.CompletedFor)
	isParent := slices.Contains(known, p) || len(known) == 0 && startedIt
	if h.Disowned || !isParent {
		return false
	}
	if slices.Contains(h.FormerParents, p) {
		h.keepPastParents(p)
	}
	h.FormerParents = slices.DeleteFunc(slices.Clone(h.FormerParents), p.is)
	h.Disowned = !slices.ContainsFunc(known, func(other Parent) bool { return other != p })
	return true
}

// MayNeedChildren reports whether a retry of the run, which has ended, may come back to its children.
func (h *Header) MayNeedChildren() bool { return h.MayResume() && !h.Withdrawn }

// MayKeepChild reports whether s is a child that stays stored for a retry of this run: see neededByParent in package
// workflow.
func (h *Header) MayKeepChild(s *Step) bool {
	switch {
	case s.Kind != ChildStep:
		return false
	case s.Progress == StepOpen:
		return h.State == Killed // which has yet to cancel it
	case s.Progress == StepSucceeded:
		return h.Retries > 0 || slices.Contains(h.Course.LateChildren, s.Index)
	}
	return true
}

// ErasedSteps returns the readable steps of a run that a purge has erased, from its header's entry and those of stepsMap.
func ErasedSteps(header []byte, apart [][]byte) (steps []*Step) {
	var packed stored
	if isPacked(header) && unpackRun(header, new(Header), &packed) != nil {
		return nil
	}
	for i, b := range slices.Concat(packed.journal, apart) { // one of them is empty
		if s := parseStep(i, b); s != nil {
			steps = append(steps, s)
		}
	}
	return steps
}
