package replay

import (
	"hash/crc32"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// matcher decides whether the code fits the journal. Each check holds the run if it does not.
type matcher struct{ replay *Replay }

func (r *Replay) matcher() matcher { return matcher{r} }

// compare checks that the code wants the step that the journal has.
func (m matcher) compare(have *record.Step, want record.Target, args Arguments) {
	if m.replay.Header.Course.Undoes(have) {
		m.checkUndoing("takes a further step")
	}
	switch {
	case have.Kind != want.Kind || !m.replay.Code.sameName(have.Kind, have.Name, want.Name):
		m.replay.Mismatch("the journal has %v, and the code takes (%s) in its place", have, want.Method())
	case have.Key != want.Key:
		m.replay.Mismatch("%v went to the key %.200q, and the code sends it to %.200q: a release has changed that, or %s", have, have.Key, want.Key, NotDeterministic)
	case have.Bucket != want.Bucket && have.Format() >= record.Format2:
		m.replay.Mismatch("%v went to the bucket %q, and the code sends it to %q", have, have.Bucket, want.Bucket)
	}
	switch {
	case args != nil:
		m.compareArguments(have, args)
	case have.Kind == record.LocalStep && have.Name != record.NowName && have.Name != record.RandName:
		m.warnOfUncompared(have)
	}
}

// warnOfUncompared is for a step whose arguments are unknown, so that nothing tells a rollback from a retired change.
func (m matcher) warnOfUncompared(s *record.Step) {
	if change := m.unaskedChange(s); change != "" && m.replay.Mode < Dry {
		m.replay.Store.Notice(record.DoubtfulRun, change, "took %v under the change %q, which this release lacks. If that was rolled back, and not retired, check that the step means the same in both", s, change)
	}
}

// sameName reports whether two steps of a kind name one method, which the service may have renamed.
func (c *Code) sameName(k record.Kind, a, b string) bool {
	if a == b {
		return true
	}
	own := c.Service + "/"
	if k == record.CallStep && strings.HasPrefix(a, own) && strings.HasPrefix(b, own) {
		return c.Methods.Same(a[len(own):], b[len(own):])
	}
	return k.RunsTasks() && c.Methods.Same(a, b)
}

// compareArguments lets a release change a step's arguments, unless they show that the code means another step.
func (m matcher) compareArguments(have *record.Step, args Arguments) {
	change := m.unaskedChange(have)
	if have.Digest == 0 {
		m.warnOfUncompared(have)
		return
	}
	if change == "" && m.replay.Checking == nil && !m.samples(have) {
		return
	}
	digest := m.noteArguments(have, args())
	switch {
	case digest == have.Digest:
	case change != "" && !args.canBeThoseOf(have):
		m.replay.Mismatch("%v was taken under the change %q, and this code, which does not ask for that, gives it other arguments: deploy a release that calls Has", have, change)
	case m.replay.Checking != nil && !args.vary():
		m.replay.Misfit("%v has got other arguments in a replay: %s", have, NotDeterministic)
	default:
		m.checkOrder(have, digest, args)
		m.warnOfEarlyRetirement(have, args)
	}
}

// warnOfEarlyRetirement is for a step with changed arguments. After a Has that was false, the code may have lost its old
// steps and be taking the new ones. That cannot be told from changed arguments, which are allowed.
func (m matcher) warnOfEarlyRetirement(s *record.Step, args Arguments) {
	if m.replay.Mode >= Dry {
		return
	}
	for _, change := range m.replay.asked {
		if !m.replay.Header.Changes[change] && !args.canBeThoseOf(s) {
			m.replay.Store.Notice(record.DoubtfulRun, change, "is on the old steps of the change %q, and this release gives %v other arguments. "+
				"If it has removed the old steps, check this run, and bring them back until all such runs have ended", change, s)
		}
	}
}

// digestOf is never 0.
func digestOf(to record.Target, args []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(args), crc32.IEEETable, []byte(to.Key)) | 1
}

// checkAllTaken precedes whatever the function does that is new. The same code has by then done all that the run has
// recorded, since what it has waited for on the way has its outcome.
func (m matcher) checkAllTaken(does string) {
	if m.replay.Taken < len(m.replay.Steps) {
		m.replay.Mismatch("the journal has %v, and the code %s before that", m.replay.Steps[m.replay.Taken], does)
	}
	if at := m.replay.nextCanceledWait(); at != nil {
		m.replay.Mismatch("a cancel has ended the wait for step %d, and the code %s without that wait", at.Step+1, does)
	}
	m.checkUndoing(does)
}

// checkUndoing checks that the function has failed again, if it has before.
func (m matcher) checkUndoing(does string) {
	if m.replay.Header.Course.UndoFrom != nil && !m.replay.Undoing {
		m.replay.Mismatch("the run failed and began to undo its steps, and the code %s without having failed", does)
	}
}

// beginUndoing checks that no Undo function will get the outcome of a step forward.
func (m matcher) beginUndoing() {
	h := m.replay.Header
	forward := len(m.replay.Steps)
	switch {
	case h.Course.UndoFrom != nil:
		forward = *h.Course.UndoFrom
	case h.Held != nil && !h.Held.Known:
		forward = record.UnknownStep
	}
	if m.replay.Taken < forward && m.replay.Taken < len(m.replay.Steps) {
		m.replay.Mismatch("the journal has %v, and the code fails before that", m.replay.Steps[m.replay.Taken])
	}
	m.replay.Undoing = true
	m.replay.UndoFrom = m.replay.Taken
}

// unaskedChange returns a change under which s was taken, and for which this code has not called Has; "" if there is none.
func (m matcher) unaskedChange(s *record.Step) string {
	for _, name := range m.replay.Header.ChangesOf(s) {
		_, placed := m.replay.Header.Course.ChangedFrom[name] // release 4 does not record where it has asked
		asksLater := !placed && m.replay.Code.Changes[name]
		if !asksLater && !slices.Contains(m.replay.asked, name) {
			return name
		}
	}
	return ""
}
