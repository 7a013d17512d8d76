package record

import "slices"

// Parent is a step of another run that waits for this one.
type Parent struct {
	Service string `json:"service"`
	Key     string `json:"key"`
	Tag     string `json:"tag"`
}

// Replaces reports whether earlier is a step of p's key that is gone: by a Restart, with its run, or by a restore.
func (p *Parent) Replaces(earlier Parent) bool {
	now, then := ParseTag(p.Tag), ParseTag(earlier.Tag)
	return p.SameKey(earlier) && (now.Run != then.Run || now.Index == then.Index)
}

// SameKey reports whether two steps belong to runs of one key.
func (p *Parent) SameKey(other Parent) bool { return other.Service == p.Service && other.Key == p.Key }

// IsChild reports whether only other runs have started the run.
func (h *Header) IsChild() bool { return h.Child || h.RetriedAlone }

// BecomeChild lets the run's parent cancel it, and repeat it when the parent starts afresh.
func (h *Header) BecomeChild() {
	h.Child = true
	h.RetriedAlone = false
}

// RetryAlone notes a retry that does not come from the parent that has started the run. If that parent starts afresh,
// it takes the run's outcome, and does not repeat it.
func (h *Header) RetryAlone() {
	h.RetriedAlone = h.IsChild()
	h.Child = false
}

// BecomeIndependent notes that a caller has started the run too, so that no parent owns it.
func (h *Header) BecomeIndependent() {
	h.Child = false
	h.RetriedAlone = false
}

// AddParent has p get the run's outcome, in place of the steps that it replaces. It returns false if too many wait already.
// If the start of p is older than the run, p is the step that may be gone, so it replaces no other.
func (h *Header) AddParent(p Parent, olderThanRun bool) (added bool) {
	h.Parents = slices.DeleteFunc(h.Parents, p.is)
	if !olderThanRun {
		h.Parents = slices.DeleteFunc(h.Parents, p.Replaces)
	}
	if len(h.Parents) == MaxParents {
		return false
	}
	h.Parents = append(h.Parents, p)
	h.Disowned = false
	return true
}

// RemoveParent forgets a parent's step that no longer waits for the run.
func (h *Header) RemoveParent(p Parent) {
	if slices.Contains(h.Parents, p) {
		h.keepPastParents(p)
	}
	h.Parents = slices.DeleteFunc(h.Parents, p.is)
}

func (p *Parent) is(other Parent) bool { return *p == other }

// keepPastParents precedes the removal of parents from another list, so that a search by parent still finds the run. Of too
// many it keeps the first, which have started the run.
func (h *Header) keepPastParents(parents ...Parent) {
	for _, p := range parents {
		if len(h.PastParents) < MaxParents && !slices.ContainsFunc(h.PastParents, p.SameKey) {
			h.PastParents = append(slices.Clip(h.PastParents), Parent{Service: p.Service, Key: p.Key})
		}
	}
}

// RunFor makes p, which starts or retries the run, the only step that waits for it.
func (h *Header) RunFor(p Parent) {
	h.FormerParents = slices.DeleteFunc(h.FormerParents, p.SameKey)
	h.Parents = []Parent{p}
	h.Disowned = false
}

// ForgetFormerParents follows telling them that the run's failure is no longer final.
func (h *Header) ForgetFormerParents() {
	h.keepPastParents(h.FormerParents...)
	h.FormerParents = nil
}
