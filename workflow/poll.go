package workflow

import "github.com/ringcore/ringcore/workflow/internal/record"

// Poll is a step that consumes the oldest unread signal, if there is one. It never waits: ok is false if the run has
// none. Use it to take the signals that have arrived so far:
//
//	for item, ok := added.Poll(w); ok; item, ok = added.Poll(w) {
//		items = append(items, item)
//	}
//
// Each call is a step of the journal, so do not call Poll in a loop until a signal comes. Use [Signal.Next] for that.
func (g Signal[T]) Poll(w *Run) (value T, ok bool) {
	s := w.replay.Poll(g.Name, func(*record.Step) error { return g.checkRegistered(w.service) })
	if s == nil || s.Progress != record.StepSucceeded {
		return value, false
	}
	value, _ = resultOf[T](w, s, nil) // the step has succeeded
	return value, true
}
