package workflow

import (
	"fmt"
	"slices"
	"strings"
)

// A run that starts afresh repeats its children. Only a child knows whether that is safe, and it may be gone by then, or
// the run may choose another key for it. So each child tells its parent when it ends, and a retry of many runs decides
// from the parent's journal. A child that is still kept is asked again, since somebody may have acted on it meanwhile.

// riskySuffix follows the tag in an answer by which a child says that it is not safe to repeat: just before its result,
// or after its failure. Older releases find no step with such a tag, and drop the answer.
const riskySuffix = ".risky"

// riskOfRepeating is riskOfAfresh for a child that has ended. One that has completed, or has achieved nothing, is
// repeated like any other step of its parent, unless somebody has had a part in it.
func (t *turn) riskOfRepeating() string {
	w := t.load()
	hasTakenEffect := func(s *step) bool {
		return s.kind == eachStep || s.kind == childStep || w.mayHaveEffect(s) && s.progress == succeeded
	}
	switch risk := w.riskBeyondSteps(); {
	case risk != "":
		return risk
	case w.hasOpenSteps():
		return "Some of its steps are still open"
	case w.origin.Latest != nil:
		return "Its steps before its last Restart are unknown, and would happen twice"
	case t.header.State == Completed, !slices.ContainsFunc(w.steps, hasTakenEffect):
		return w.riskOfDecidingAgain(w.steps)
	}
	w = w.dryRun()
	return w.riskOfAfresh(w.replayEnded())
}

// riskOfReplacing is for a child that is outdated by o.
func (t *turn) riskOfReplacing(o origin) string {
	if !o.Bulk && !t.load().hasOpenSteps() {
		return ""
	}
	return t.riskOfRepeating()
}

// warnOfUnusedUndos is for a child that is about to be replaced. It refuses nothing, since its parent may have compensated for it.
func (w *Run) warnOfUnusedUndos() {
	if w.header.State != Completed {
		return
	}
	replay := w.dryRun()
	_, _ = replay.replayEnded() // only what it registers matters
	if len(replay.undos) > 0 {
		w.notice(doubtfulRun, "unused undos", "is repeated for a parent that has started afresh. It had completed, so its own Undo functions never ran: "+
			"check that those of its parent have reversed its work")
	}
}

// endOverride has the children asked again that the run has yet to repeat, although it was started afresh by its key.
func (t *turn) endOverride() {
	if o := t.loadOrigin(); o.Afresh != 0 && !o.Bulk {
		o.Bulk = true
		t.setOrigin(o)
		t.bytesWritten += len(o.Args) + len(o.Latest)
	}
}

// hasRiskyChild reports whether a child of the run may not be safe to repeat.
func (w *Run) hasRiskyChild() bool {
	return w.header.Course.RiskyChild || slices.ContainsFunc(w.steps, func(s *step) bool {
		return w.startsRunByCall(s) || s.kind == childStep && s.progress != succeeded && !s.childFailure(w.tx).Repeatable
	})
}

// startsRunByCall knows only the workflows of the run's own service.
func (w *Run) startsRunByCall(s *step) bool {
	name, ownService := strings.CutPrefix(s.name, w.service.name+"/")
	return s.kind == callStep && ownService && w.service.workflows[name] != nil
}

func (t *turn) tellOfRisk(p parent) {
	p.Tag += riskySuffix
	p.answer(t.tx, nil, nil)
}

// warnFormerParents is for a failed child that somebody retries, cancels or frees. What it has told them no longer holds.
func (t *turn) warnFormerParents() {
	for _, p := range t.header.FormerParents {
		if t.tx.CheckSend(p.Service) == nil {
			t.tellOfRisk(p)
		}
	}
	t.header.FormerParents = nil
}

// noteRiskyChild is the parent's turn for an answer with riskySuffix.
func (t *turn) noteRiskyChild(at place) error {
	if at.run != t.header.ID {
		if !t.header.State.ended() && t.load().doubtOfMissedChild() != "" {
			t.notice(doubtfulRun, "earlier child", "has started afresh, and a child of its earlier start was then retried, cancelled or freed. "+
				"If that is no longer kept when the run reaches it, it runs again")
		}
		return t.tx.Err()
	}
	t.tx.UseReserve()
	t.header.Course.RiskyChild = true
	t.warnFormerParents()
	return t.save()
}

// lastFailedChild returns course.FailedChild for the run's next journal.
func (w *Run) lastFailedChild() string {
	if w.doubtOfMissedChild() != "" {
		return w.header.Course.FailedChild
	}
	for _, s := range slices.Backward(w.steps) {
		if s.kind == childStep && s.progress == failed {
			return s.key
		}
	}
	return ""
}

// doubtOfMissedChild names a failed child of an earlier journal, of which this one knows nothing; "" if there is none.
func (w *Run) doubtOfMissedChild() string {
	key := w.header.Course.FailedChild
	if key == "" || slices.ContainsFunc(w.steps, func(s *step) bool { return s.kind == childStep && s.key == key }) {
		return ""
	}
	return fmt.Sprintf("has started afresh, and has not come back to its child %.200q, which may have been retried or cancelled", key)
}

// warnOfMissedChild is for a function that has ended. A child whose key has changed could not be asked again.
func (w *Run) warnOfMissedChild() {
	if doubt := w.doubtOfMissedChild(); doubt != "" && w.exhausted == nil {
		w.notice(doubtfulRun, "missed child", "%s: check that its work was not done twice or in vain, and free it", doubt)
	}
}
