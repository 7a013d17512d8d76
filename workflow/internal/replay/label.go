package replay

import (
	"slices"
	"unicode/utf8"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// A label is no step, so each replay sets all labels again, and passes through their earlier values. These must never
// reach the header. So a call of the function only collects the last value of each name, and the turn stores those at its end.
// The header keeps the labels that the function does not mention, as after a Restart.

// labeling is what a call of the function has asked of the run's labels.
type labeling struct {
	last    []record.Label // in the order in which their names have first come
	index   map[string]int // into last
	removed bool           // it has removed a label that it had set

	unnamed bool   // a label has had no name
	garbled string // the name of one that was not UTF-8
}

// Label is workflow.Run.Label.
func (r *Replay) Label(name, value string) {
	if onOwnGoroutine() && r.isUnwinding() || r.Enter() != nil {
		return
	}
	if r.labels == nil {
		r.labels = &labeling{index: make(map[string]int)}
	}
	r.labels.set(name, value)
}

// isUnwinding reports whether the caller is a deferred call that runs only because the function is being interrupted.
func (r *Replay) isUnwinding() bool {
	return r.Stopped != NotStopped || r.branches != nil && r.branches.isLeaving()
}

func (ls *labeling) set(name, value string) {
	if name == "" {
		ls.unnamed = true
		return
	}
	l := record.NewLabel(name, value)
	if !utf8.ValidString(name) || !utf8.ValidString(value) {
		ls.garbled = l.Name
	}
	if i, known := ls.index[l.Name]; known {
		ls.removed = ls.removed || l.Value == "" && ls.last[i].Value != ""
		ls.last[i] = l
		return
	}
	ls.index[l.Name] = len(ls.last)
	ls.last = append(ls.last, l)
}

// storeLabels follows a live call of the function that has used Label.
func (r *Replay) storeLabels() {
	ls := r.labels
	labels := ls.last
	if r.Stopped == Misfits || r.Stopped == Yields && r.Taken < len(r.Steps) {
		labels = r.newLabels()
	}
	if ls.removed {
		r.Header.NoteRemovedLabel()
	}
	if dropped := r.Header.SetLabels(labels); len(dropped) > 0 {
		r.Store.Notice(record.DoubtfulRun, "labels", "has gone on without the label %q, since a run has at most %d: "+
			"use fewer names, or remove a label by giving it an empty value", dropped[0].Name, record.MaxLabels)
	}
	if ls.unnamed {
		r.Store.Notice(record.DoubtfulRun, "unnamed label", "has gone on without a label whose name is empty: give it a name")
	}
	if ls.garbled != "" {
		r.Store.Notice(record.DoubtfulRun, "garbled label", "has a label %q that is not UTF-8. Its wrong bytes were replaced, "+
			"so a search for it fails: write it in hex", ls.garbled)
	}
}

// newLabels returns what a call may store that has stopped midway: the names that the run lacks. Its other values may be
// older than the stored ones. So may those names, if the run has ever removed one.
func (r *Replay) newLabels() []record.Label {
	if r.Header.RemovedLabel {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.labels.last), func(l record.Label) bool { return r.Header.Labels[l.Name] != "" })
}
