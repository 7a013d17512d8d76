package workflow

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// A child is risky if a retry of many runs must ask it before repeating it: it has not completed, somebody has cancelled
// or signalled it, or it has risky children. It tells its parent how long it is kept. After that, such a retry is refused.

// keptSuffix follows the tag in an answer by which a completed child tells that time, just before its result. Older
// releases find no step with such a tag, and drop the answer.
const keptSuffix = ".kept"

// noteIfRisky precedes the end of a run as completed.
func (w *Run) noteIfRisky() {
	h := &w.header
	if !h.isChild() || h.Course.Format < format2 {
		return
	}
	if h.decisionAgainstAfresh() != "" || slices.ContainsFunc(w.steps, (*step).hasReadSignal) || len(w.riskyChildren()) > 0 {
		w.noteKeptUntil()
	}
}

func (t *turn) noteKeptUntil() { t.header.KeptUntil = t.tx.Now().Add(t.keep()).UnixMicro() }

// tellKeptUntil is for a run that has completed.
func (t *turn) tellKeptUntil(p parent) {
	if t.header.KeptUntil != 0 {
		p.Tag += keptSuffix
		p.answer(t.tx, mustEncode(t.header.KeptUntil), nil)
	}
}

// takeKeptUntil is the parent's turn for that.
func (t *turn) takeKeptUntil(tag string, value json.RawMessage) error {
	s := t.loadStep(parseTag(tag).index)
	if s == nil || s.done() || t.header.tag(s) != tag {
		return t.tx.Err()
	}
	t.tx.UseReserve()
	t.tx.Fail(json.Unmarshal(value, &s.due))
	t.storeStep(s)
	return t.save()
}

// childKeptUntil returns when the risky child of s is removed; 0 if s has none.
func (w *Run) childKeptUntil(s *step) int64 {
	if s.kind == childStep && s.progress == succeeded {
		return s.due
	}
	until := s.childFailure(w.tx).KeptUntil
	if until == 0 && s.keptFor > 0 && w.unfinished(s) { // an older release does not tell, so only a replay knows
		return s.ended + s.keptFor.Microseconds()
	}
	return until
}

// riskyChildren returns course.RiskyChildren for the run's next journal.
func (w *Run) riskyChildren() map[string]int64 {
	all := maps.Clone(w.header.Course.RiskyChildren)
	for _, s := range w.steps {
		if until := w.childKeptUntil(s); until != 0 {
			put(&all, s.childHash(), until)
		}
	}
	return all
}

func (t target) childHash() string {
	service, _, _ := strings.Cut(t.name, "/")
	return derive(service, t.key)[:12]
}

// takeRiskyChild removes the child of a new step from c.RiskyChildren, and returns its time; 0 if it is not there.
func (c *course) takeRiskyChild(s *step) (keptUntil int64) {
	if len(c.RiskyChildren) > 0 {
		keptUntil = c.RiskyChildren[s.childHash()]
		delete(c.RiskyChildren, s.childHash())
	}
	return keptUntil
}

// lacksRiskyChild follows a replay. It reports whether the time to keep a risky child is over.
func (w *Run) lacksRiskyChild() bool {
	for _, until := range w.riskyChildren() {
		if w.tx.Passed(timeOf(until)) {
			return true
		}
	}
	return false
}
