package replay

import (
	"slices"
	"unicode/utf8"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Label is not a step, so each replay repeats all earlier calls of it, including those whose values were replaced since. Such
// outdated values must never reach the run's header. So Label only collects the last value of each name, and the turn stores
// those at its end. The header keeps the labels that the function has not set, such as those from before a Restart.

// labeling collects the calls of Label during one call of the workflow's function.
type labeling struct {
	last    []record.Label // the last value of each name, in the order in which the names were first set
	index   map[string]int // into last
	removed bool           // the function has set a label, and removed it again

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

// storeLabels writes the collected labels to the header, once the function has stopped or returned.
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

// newLabels returns the labels that are safe to store after a replay that has stopped midway, and whose values may therefore
// be outdated. Those are the labels whose names the header lacks. If the run has ever removed a label, none is safe, since a
// missing name may be one that the function removes further on.
func (r *Replay) newLabels() []record.Label {
	if r.Header.RemovedLabel {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.labels.last), func(l record.Label) bool { return r.Header.Labels[l.Name] != "" })
}
