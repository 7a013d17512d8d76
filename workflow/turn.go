package workflow

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// turn is one command of a run. It stores an event, replays the function, and acts on how that has stopped.
type turn struct {
	record.Run
	service *service
	memory  record.Store // what Run refers to, which saves an allocation

	successor *record.Successor // set by end, if an unread signal asks for the key's next run
}

func (s *service) newTurn(store record.Store) *turn {
	t := &turn{service: s, memory: store}
	t.Run = t.memory.Run(s.name)
	return t
}

// open returns the turn of the key's run; nil if it has none, or tx has failed. The command joins the run's trace.
func (s *service) open(tx *ringcore.Tx) *turn {
	t := s.openUntraced(tx)
	if t != nil {
		t.JoinTrace()
	}
	return t
}

// openUntraced is open for housekeeping, which would stretch the trace by days.
func (s *service) openUntraced(tx *ringcore.Tx) *turn {
	store, found := record.Open(tx)
	if !found {
		return nil
	}
	return s.newTurn(store)
}

// openRunning is open for a run that has not ended.
func (s *service) openRunning(tx *ringcore.Tx) *turn {
	t := s.open(tx)
	if t == nil || t.Header.State.Ended() {
		return nil
	}
	return t
}

// load returns a call of the function on the stored journal.
func (t *turn) load() *replay.Replay { return t.newReplay(t.Store.LoadOrigin(), t.Store.LoadSteps()) }

func (t *turn) newReplay(o record.Origin, steps []*record.Step) *replay.Replay {
	return replay.New(t.Run, &t.service.code, o, steps)
}

// advance calls the function, and saves how far it has come.
func (t *turn) advance() error {
	if t.Header.Deadline != 0 && t.awaitsFirstCall() {
		t.setDeadline()
	}
	if t.isResident() {
		return t.advanceResident()
	}
	return t.play(t.load())
}

func (t *turn) play(r *replay.Replay) error {
	t.dismissResident()
	if err := t.Tx.Err(); err != nil {
		return err
	}
	if t.Header.Queued != 0 {
		t.service.schedules.AskToAdmit(t.Run)
	}
	if t.Header.Queued != 0 {
		return t.Store.Save()
	}
	value, failure := r.Play()
	if err := t.Tx.Err(); err != nil {
		return err
	}
	t.warnOfLateGoroutine()
	if r.Stopped == replay.Misfits {
		t.review(r).stopWorkIfCanceled()
		t.hold(r)
		return t.Store.Save()
	}
	t.unmarkIfHeld()
	t.Header.GoOn(r.Undoing)
	switch r.Stopped {
	case replay.Waits:
		t.review(r).warnOfUnnoticedFailures()
	case replay.Yields:
		event.SetTimer(t.Tx, event.Resume(t.service.name), t.pauseAfterYield(r))
	case replay.NotStopped:
		t.conclude(r, value, failure)
	}
	return t.saveAndGoOn()
}

// saveAndGoOn saves a run that may have ended. If a successor then replaces it, t becomes the turn of that.
func (t *turn) saveAndGoOn() error {
	if t.successor != nil { // the turn may have no room to write the outcome twice, for the run and for the past run
		return t.startSuccessor()
	}
	return t.Store.Save()
}

// A run without room for its next step looks again after a tenth of the time that it has waited, within these bounds.
const (
	leastRoomPause = 200 * time.Millisecond
	mostRoomPause  = 30 * time.Second
)

// longRoomWait is how long a run may wait for room before status warns.
const longRoomWait = time.Hour

func (t *turn) pauseAfterYield(r *replay.Replay) time.Duration {
	if !r.LacksRoom {
		return 0
	}
	waited := t.Tx.Now().Sub(record.TimeOf(r.Steps[len(r.Steps)-1].Began))
	if waited >= longRoomWait {
		t.Store.Warn("run_overdue", mostRoomPause, "has waited for over an hour to begin its next step, since its open steps fill "+
			"the room for pending calls: see what they wait for with ringcore workflow show")
	}
	return min(max(waited/10, leastRoomPause), mostRoomPause)
}

// A held run is tried again after a tenth of the time that it has been held, within these bounds.
const (
	leastHeldPause = 2 * time.Second
	mostHeldPause  = 5 * time.Minute
)

// hold keeps a run until other code can go on with it, or an operator helps it.
func (t *turn) hold(r *replay.Replay) {
	reason := strings.ToValidUTF8(fmt.Sprintf("%.4000s", r.Reason), "?")
	wasHeld := t.Header.Held != nil
	t.Header.Hold(t.Tx.Now(), reason)
	if !wasHeld {
		if r.Stack != nil {
			t.Tx.Logger().Warn("a workflow has panicked", "execution", t.Store.Execution(), "err", reason, "stack", string(r.Stack))
		}
		t.TraceStop(&typed.Problem{Code: string(record.Held), Detail: reason})
	}
	t.MuteTrace()
	heldFor := t.Tx.Now().Sub(time.UnixMicro(t.Header.Held.Since))
	pause := min(max(heldFor/10, leastHeldPause), mostHeldPause)
	if r.Diagnosis().ExhaustedInUndo() != "" { // an outage holds thousands, and they wait for an operator
		pause = mostHeldPause
	}
	t.review(r).reportHeld(pause)
	event.SetTimer(t.Tx, event.Resume(t.service.name), pause)
}

// conclude acts on what the function has returned. Tasks, calls and children that it has not waited for go on.
func (t *turn) conclude(r *replay.Replay, value json.RawMessage, failure error) {
	replay.Canceler{Run: t.Run}.CancelAll(r.Steps, record.TimerStep, record.SignalStep, record.FirstStep)
	if t.Store.Full() {
		event.SetTimer(t.Tx, event.Resume(t.service.name), 0)
		return
	}
	t.review(r).warnOfUnreadFailures()
	t.review(r).warnOfFailedCleanUp()
	t.review(r).warnOfDormantSteps()
	t.review(r).warnOfExhaustedItems(failure)
	t.review(r).warnOfMissedChild()
	switch {
	case replay.IsRestart(failure):
		t.disownChildren(r.Steps)
		t.restart(r.Origin, value)
		return
	case failure == nil:
		t.end(record.Completed, value, nil)
	case r.EndsByCancel(failure) && r.Exhausted == nil:
		t.end(record.Canceled, nil, t.withTimeout(failure))
	default:
		t.review(r).noteExhausted()
		t.end(record.Failed, nil, failure)
	}
	if !t.Header.MayNeedChildren() {
		t.disownChildren(r.Steps)
	}
}

func (t *turn) restart(o record.Origin, args json.RawMessage) {
	o.Latest = args
	t.Store.SetOrigin(o)
	d := t.service.workflows[o.Workflow]
	t.Store.Restart(d.unread(args))
	t.Header.SetStopOnCancel(d.stopOnCancel)
	t.TraceRestart()
	event.SetTimer(t.Tx, event.Resume(t.service.name), 0)
}

// end stores the run's outcome, and tells its parents.
func (t *turn) end(state record.State, value json.RawMessage, failure error) {
	t.dismissResident()
	ended := record.EndingOf(value, failure)
	t.Store.SetEnding(ended)
	t.Header.Decide(state)
	for _, p := range t.Header.Parents {
		t.retrier().answerParent(&p, ended)
	}
	t.unmarkIfHeld()
	if t.Header.Deadline != 0 {
		t.Tx.Cancel(event.Timeout(t.service.name).Name)
	}
	t.Header.End(t.Tx)
	t.Store.EndRequests()
	t.successor = t.findSuccessor()
	if !t.Header.Exhausted { // else a retry reads them
		t.warnOfUnreadSignals()
	}
	if state == record.Failed {
		t.Header.NoteFailure(ended.Problem)
	}
	t.countEnd()
	t.TraceStop(ended.Problem)
	t.MuteTrace()
	t.service.schedules.Report(t.Run, ended.Problem)
	if t.Store.MayHave(record.OverdueTimer) {
		t.Tx.Cancel(event.Overdue(t.service.name).Name)
	}
	t.planRemoval(t.keep())
}

// unmarkIfHeld takes a run that is about to go on or end off the status's held runs.
func (t *turn) unmarkIfHeld() {
	if t.Header.Held != nil {
		t.Tx.UnmarkRun()
	}
}

// countEnd counts a run that has just ended in the metrics, by its outcome.
func (t *turn) countEnd() {
	outcome := string(t.Header.State)
	switch {
	case t.Header.Exhausted:
		outcome = "exhausted"
	case t.Header.EndedByTimeout():
		outcome = "timed_out"
	}
	t.Tx.CountRun(t.Header.Workflow, outcome)
}

// conflict is the error of a command that does not fit the state of the run.
func (t *turn) conflict(text string) error {
	return typed.Permanent(ringcore.Errorf(ringcore.CodeConflict, "the run %q %s", t.Tx.Key(), text))
}
