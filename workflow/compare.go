package workflow

import (
	"hash/crc32"
	"strings"
)

// This file decides whether the code fits the journal. Each check holds the run if it does not.

// compare checks that the code wants the step that the journal has.
func (w *Run) compare(have *step, want target, args arguments) {
	if w.header.Course.undoes(have) {
		w.checkUndoing("takes a further step")
	}
	switch {
	case have.kind != want.kind || !w.service.sameName(have.kind, have.name, want.name):
		w.misfit("the journal has %v, and the code takes (%s) in its place", have, want.method())
	case have.key != want.key:
		w.misfit("%v went to the key %.200q, and the code sends it to %.200q: a release has changed that, or %s", have, have.key, want.key, notDeterministic)
	case have.bucket != want.bucket && have.format() >= format2:
		w.misfit("%v went to the bucket %q, and the code sends it to %q", have, have.bucket, want.bucket)
	}
	switch {
	case args != nil:
		w.compareArguments(have, args)
	case have.kind == localStep && have.name != nowName && have.name != randName:
		w.warnOfUncompared(have)
	}
}

// warnOfUncompared is for a step whose arguments are unknown, so that nothing tells a rollback from a retired change.
func (w *Run) warnOfUncompared(s *step) {
	if change := w.unaskedChange(s); change != "" && w.mode < dry {
		w.notice(doubtfulRun, change, "took %v under the change %q, which this release lacks. If that was rolled back, and not retired, check that the step means the same in both", s, change)
	}
}

// sameName reports whether two steps of a kind name one method, which the service may have renamed.
func (s *service) sameName(k kind, a, b string) bool {
	if a == b {
		return true
	}
	own := s.name + "/"
	if k == callStep && strings.HasPrefix(a, own) && strings.HasPrefix(b, own) {
		return s.methods.Same(a[len(own):], b[len(own):])
	}
	return k.runsTasks() && s.methods.Same(a, b)
}

// compareArguments lets a release change a step's arguments, unless they show that the code means another step.
func (w *Run) compareArguments(have *step, args arguments) {
	change := w.unaskedChange(have)
	if have.digest == 0 {
		w.warnOfUncompared(have)
		return
	}
	if change == "" && w.checking == nil && !w.samples(have) {
		return
	}
	digest := w.noteArguments(have, args())
	switch {
	case digest == have.digest:
	case change != "" && !args.canBeThoseOf(have):
		w.misfit("%v was taken under the change %q, and this code, which does not ask for that, gives it other arguments: deploy a release that calls Has", have, change)
	case w.checking != nil && !args.vary():
		w.misfit("%v has got other arguments in a replay: %s", have, notDeterministic)
	default:
		w.checkOrder(have, digest, args)
		w.warnOfEarlyRetirement(have, args)
	}
}

// warnOfEarlyRetirement is for a step with changed arguments. After a Has that was false, the code may have lost its old
// steps and be taking the new ones. That cannot be told from changed arguments, which are allowed.
func (w *Run) warnOfEarlyRetirement(s *step, args arguments) {
	if w.mode >= dry {
		return
	}
	for _, change := range w.asked {
		if !w.header.Changes[change] && !args.canBeThoseOf(s) {
			w.notice(doubtfulRun, change, "is on the old steps of the change %q, and this release gives %v other arguments. "+
				"If it has removed the old steps, check this run, and bring them back until all such runs have ended", change, s)
		}
	}
}

// digestOf is never 0.
func digestOf(to target, args []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(args), crc32.IEEETable, []byte(to.key)) | 1
}

// checkAllTaken precedes whatever the function does that is new. The same code has by then done all that the run has
// recorded, since what it has waited for on the way has its outcome.
func (w *Run) checkAllTaken(does string) {
	if w.taken < len(w.steps) {
		w.misfit("the journal has %v, and the code %s before that", w.steps[w.taken], does)
	}
	if at := w.nextCanceledWait(); at != nil {
		w.misfit("a cancel has ended the wait for step %d, and the code %s without that wait", at.Step+1, does)
	}
	w.checkUndoing(does)
}

// checkUndoing checks that the function has failed again, if it has before.
func (w *Run) checkUndoing(does string) {
	if w.header.Course.UndoFrom != nil && !w.undoing {
		w.misfit("the run failed and began to undo its steps, and the code %s without having failed", does)
	}
}

// beginUndoing checks that no Undo function will get the outcome of a step forward.
func (w *Run) beginUndoing() {
	h := &w.header
	forward := len(w.steps)
	switch {
	case h.Course.UndoFrom != nil:
		forward = *h.Course.UndoFrom
	case h.Held != nil && !h.Held.Known:
		forward = unknownStep
	}
	if w.taken < forward && w.taken < len(w.steps) {
		w.misfit("the journal has %v, and the code fails before that", w.steps[w.taken])
	}
	w.undoing = true
	w.undoFrom = w.taken
}
