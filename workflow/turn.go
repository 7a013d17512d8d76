package workflow

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// turn is one command of a run. A failure of its Tx undoes all of it, so its methods leave their errors there, and
// save returns them.
type turn struct {
	service *service
	tx      *ringcore.Tx
	header  header
	stored  stored

	bytesWritten int // roughly
}

// openRunning is open for a run that has not ended.
func (s *service) openRunning(tx *ringcore.Tx) *turn {
	t := s.open(tx)
	if t == nil || t.header.State.ended() {
		return nil
	}
	return t
}

// load returns a call of the function on the stored journal.
func (t *turn) load() *Run { return t.newRun(t.loadOrigin(), t.loadSteps()) }

// advance calls the function, and saves how far it has come.
func (t *turn) advance() error { return t.play(t.load()) }

func (t *turn) play(w *Run) error {
	if err := t.tx.Err(); err != nil {
		return err
	}
	if t.tx.Capability(replayChecks) > 0 {
		w.checking = new(checks)
	}
	value, failure := w.execute()
	if err := t.tx.Err(); err != nil {
		return err
	}
	if w.checking != nil && w.stopped != misfits {
		w.checkDeterminism(value, failure)
	}
	if w.long {
		t.warn("run_long", 24*time.Hour, "has used over half of its journal, or of its limit on items of batches. "+
			"It fails at the limit: use Restart or child workflows")
	}
	w.noteLogged()
	w.noteGathering()
	w.warnOfIgnoredCancel(failure)
	t.warnOfLateGoroutine()
	if !w.behind { // else the run is still at its old wait
		t.header.Waiting = w.waiting
	}
	if w.stopped == misfits {
		w.stopBatchIfCanceled()
		t.hold(w)
		return t.save()
	}
	t.endHold()
	t.header.State = Running
	if w.undoing {
		w.noteUndoing()
		t.header.State = Undoing
	}
	switch w.stopped {
	case waits:
		w.warnOfUnnoticedFailures()
	case yields:
		setTimer(t.tx, resumeCommand(t.service.name), 0)
	case notStopped:
		t.conclude(w, value, failure)
	}
	return t.save()
}

// A held run is tried again after a tenth of the time that it has been held, within these bounds.
const (
	leastHeldPause = 2 * time.Second
	mostHeldPause  = 5 * time.Minute
)

// hold keeps a run until other code can go on with it, or an operator helps it.
func (t *turn) hold(w *Run) {
	reason := strings.ToValidUTF8(fmt.Sprintf("%.4000s", w.reason), "?")
	if t.header.Held == nil {
		t.header.Held = &hold{Since: t.tx.Now().UnixMicro(), Known: true}
		if w.stack != nil {
			t.tx.Logger().Warn("a workflow has panicked", "err", reason, "stack", string(w.stack))
		}
	}
	t.header.Held.Reason = reason
	t.header.State = Held
	heldFor := t.tx.Now().Sub(time.UnixMicro(t.header.Held.Since))
	pause := min(max(heldFor/10, leastHeldPause), mostHeldPause)
	if w.exhaustedInUndo() != "" { // an outage holds thousands, and they wait for an operator
		pause = mostHeldPause
	}
	w.reportHeld(pause)
	setTimer(t.tx, resumeCommand(t.service.name), pause)
}

// conclude acts on what the function has returned. Tasks, calls and children that it has not waited for go on.
func (t *turn) conclude(w *Run, value json.RawMessage, failure error) {
	t.cancelSteps(w.steps, timerStep, signalStep, firstStep)
	if t.full() {
		setTimer(t.tx, resumeCommand(t.service.name), 0)
		return
	}
	w.warnOfUnreadFailures()
	w.warnOfFailedCleanUp()
	w.warnOfDormantSteps()
	w.warnOfExhaustedItems()
	w.warnOfMissedChild()
	switch {
	case isRestart(failure):
		t.restart(w.origin, value)
	case failure == nil:
		t.end(Completed, value, nil)
	case w.endsByCancel(failure) && w.exhausted == nil:
		t.end(Canceled, nil, failure)
	default:
		w.noteExhausted()
		t.warnOfFailedDueRun(failure)
		t.end(Failed, nil, failure)
	}
}

func (t *turn) restart(o origin, args json.RawMessage) {
	o.Latest = args
	t.setOrigin(o)
	t.emptyJournal("restart")
	t.header.Course.Carried = t.service.workflows[o.Workflow].unread(args)
	if t.header.CanceledAt != nil { // one that no wait has returned yet is for the next call
		t.header.Canceled = 0
		t.header.CanceledAt = nil
	}
	setTimer(t.tx, resumeCommand(t.service.name), 0)
}

// emptyJournal gives the run a new journal, whose seed follows from the old one and the occasion.
func (t *turn) emptyJournal(occasion string) {
	t.clearJournal()
	t.header.ID = newID()
	t.header.Changes = nil
	t.header.Waiting = nil
	t.beginCourse(derive(t.header.Course.Seed, occasion))
}

// end stores the run's outcome, and tells its parents.
func (t *turn) end(state State, value json.RawMessage, failure error) {
	ended := endingOf(value, failure)
	t.setEnding(ended)
	t.header.State = state
	for _, p := range t.header.Parents {
		t.answerParent(&p, ended)
	}
	t.warnOfUnreadSignals()
	t.header.Ended = t.header.nextTime(t.tx)
	if state != Completed {
		t.header.FormerParents = t.header.Parents
	}
	t.header.Parents = nil
	t.header.Waiting = nil
	t.header.Gathering = gathering{}
	t.endHold()
	t.header.Overdue = false
	t.countEnd()
	if t.mayHave(overdueTimer) {
		t.tx.Cancel(overdueCommand(t.service.name).Name)
	}
	setTimer(t.tx, forgetCommand(t.service.name), t.keep())
}

// settle gives a step its outcome now.
func (t *turn) settle(s *step, value json.RawMessage, failure error) {
	problem := typed.ProblemOf(failure)
	if problem != nil {
		t.bytesWritten += len(problem.Detail)
	}
	s.settle(t, t.header.nextTime(t.tx), value, problem)
}

// full reports whether the turn has written enough, and must leave the rest to the next.
func (t *turn) full() bool { return t.bytesWritten > bytesPerTurn }

// cancelSteps cancels the steps of some kinds, until the turn is full.
func (t *turn) cancelSteps(steps []*step, of ...kind) {
	for _, s := range steps {
		if slices.Contains(of, s.kind) && !t.full() {
			t.cancelStep(s)
		}
	}
}

// cancelStep ends an open step, or asks it to end. A call cannot be taken back.
func (t *turn) cancelStep(s *step) {
	if s.progress != open || t.unreachable(s) {
		return
	}
	t.bytesWritten += s.cost(t.tx.Key())
	switch s.kind {
	case taskStep:
		t.bytesWritten += t.costOfCancel(s)
		t.tx.Cancel(t.header.tag(s))
		s.progress = canceling
		t.storeStep(s)
	case childStep:
		service, _, _ := strings.Cut(s.name, "/")
		t.tx.Fail(cancelChildCommand(service).Send(t.tx, s.key, t.asParent(s)))
		s.progress = canceling
		t.storeStep(s)
	case eachStep:
		t.setPumpTimer(s, t.tx.Now())
		s.progress = canceling
		t.storeStep(s)
	case timerStep:
		t.tx.Cancel(t.header.tag(s))
		t.settle(s, nil, ErrCanceled)
	case signalStep, firstStep:
		t.settle(s, nil, ErrCanceled)
	}
}

// unreachable reports whether s is a child in a service that this node lacks.
func (t *turn) unreachable(s *step) bool {
	service, _, _ := strings.Cut(s.name, "/")
	return s.kind == childStep && t.tx.CheckSend(service) != nil
}

// costOfCancel estimates the size of a task, which a cancel stores again. Format 1 does not tell it, so a turn with
// little room cancels only as many as would fit with arguments of maxValue.
func (t *turn) costOfCancel(s *step) int {
	if s.argsSize == 0 && t.tx.Deferred() {
		return bytesPerTurn / 4
	}
	return s.argsSize
}

func (t *turn) asParent(s *step) parent {
	return parent{Service: t.service.name, Key: string(t.tx.Key()), Tag: t.header.tag(s)}
}
