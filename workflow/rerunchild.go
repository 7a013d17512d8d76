package workflow

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file lets the start of a child with Rerun wait until the key's previous run has stopped.
//
// A parent that is killed and started again reaches its Child step while its former child is still cleaning up. If the
// step joined that run, it would get the old cancel as its outcome. A caller in that position gets a conflict, and can
// wait for Result, but a step cannot. Failing the message would not do either: it would be parked after ten minutes, and
// a clean-up may take longer. So the start becomes a timer of the child's key, under the tag of the parent's step. After a
// rollback, release 7 runs that timer like any start of a child.

// A waiting start looks again after a tenth of the time that it has waited, within these bounds.
const (
	leastStartPause = 100 * time.Millisecond
	mostStartPause  = time.Minute
)

// longStartWait is how long a start may wait before status warns.
const longStartWait = 10 * time.Minute

// startChild starts a child, or makes its start wait.
func (s *service) startChild(tx *ringcore.Tx, c *event.ChildStart) error {
	waiting, hasWaited, _ := record.WaitingStarts.Get(tx, c.Parent.Tag) // an error stays in tx
	if hasWaited {
		// The timer stands for the parent's message, whose time and sender order it among cancels and signals.
		tx.Memo().Due = waiting.Requested
		tx.Memo().Sender = waiting.Requester
	}
	o := c.Origin()
	if s.reruns(tx, o.Workflow) {
		t := s.openUntraced(tx)
		if t != nil && t.Header.IsStopping() && s.runFor(tx, t, address{kind: startEvent, origin: &o, parent: &c.Parent}) == nextRun {
			return t.postponeChild(c)
		}
	}
	if err := s.start(tx, o, &c.Parent); err != nil || !hasWaited {
		return err
	}
	return record.WaitingStarts.Delete(tx, c.Parent.Tag) // only now, since it tells the start which signals to keep
}

// reruns reports whether a workflow has Rerun, and all members know that option.
func (s *service) reruns(tx *ringcore.Tx, workflow string) bool {
	d := s.workflows[workflow]
	return d != nil && d.rerun && tx.Capability(record.RerunCapability) > 0
}

func (t *turn) postponeChild(c *event.ChildStart) error {
	now := t.Tx.Now()
	waited := now.Sub(record.TimeOf(t.Tx.Memo().Due))
	if waited >= longStartWait {
		t.Store.Notice(record.DoubtfulRun, "stopping", "under the key %.200q is still stopping, and the run %.200q of service %s waits to start "+
			"its child under that key. If the stopping run does not end, kill it", t.Tx.Key(), c.Parent.Key, c.Parent.Service)
	}
	t.Header.NoteWaitingStart(t.Tx, c.Parent.Tag)
	pause := min(max(waited/10, leastStartPause), mostStartPause)
	return event.Child(t.service.name).At(t.Tx, c.Parent.Tag, now.Add(pause), *c)
}

// cancelNextChild handles the cancel of a parent's step that does not wait for the key's present run. Its start may be
// waiting here, or be parked. Or the step has had its answer, or has lost its child, as to a purge under release 8. The
// parent waits for the step in any case, so it gets an answer, and ignores that if it has had one.
func (t *turn) cancelNextChild(p record.Parent) error {
	// A result whose delivery has failed can be overtaken, and the parent must not take finished work for cancelled.
	if t.Header.State == record.Completed && slices.Contains(t.Header.CompletedFor, p) {
		run, _ := record.LoadSummary(t.Tx)
		event.AnswerStep(t.Tx, &p, run.Value, nil)
		return t.Tx.Err()
	}
	if record.TakeWaitingStart(t.Tx, p.Tag) {
		t.Tx.Cancel(p.Tag)
		answerUnstartedChild(t.Tx, &p)
		if t.Header.State.Ended() {
			t.warnOfUnreadSignals()
		}
		return t.Tx.Err()
	}
	record.RememberCancel(t.Tx, p.Tag)
	event.AnswerStep(t.Tx, &p, nil, typed.ProblemOf(ErrCanceled))
	return t.Tx.Err()
}
