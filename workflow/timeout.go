package workflow

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file cancels a run at the end of its workflow's Timeout.
//
// The deadline is in the run's header, and its timer only has the run look at that. So a timer that an earlier run of the
// key has left, or that a restore has brought back, cancels nothing.

// timeoutPause is how long a late run that cannot take a cancel yet is left alone.
const timeoutPause = time.Minute

// setDeadline starts the workflow's Timeout, when a run begins or goes on after its end. A caller's start has checked the
// capability.
func (t *turn) setDeadline() {
	d := t.service.workflows[t.Header.Workflow]
	if d == nil || d.timeout <= 0 || t.Tx.Capability(record.TimeoutCapability) == 0 {
		return
	}
	t.Header.SetDeadline(t.Tx.Now().Add(d.timeout))
	t.setTimeoutTimer(record.TimeOf(t.Header.Deadline))
}

func (t *turn) setTimeoutTimer(at time.Time) {
	timer := event.Timeout(t.service.name)
	t.Tx.Fail(timer.At(t.Tx, timer.Name, at, none{}))
}

// awaitsFirstCall reports whether the run is a successor whose function has yet to be called.
//
// Its Timeout counts from that call, which a full disk or a missing service can delay for longer than the Timeout. The run
// would else time out before it could read the signal that has started it, and that signal starts no further run.
func (t *turn) awaitsFirstCall() bool {
	h := t.Header
	if len(h.Waiting) > 0 || h.State != record.Running || h.WasCanceled() || h.Retries > 0 {
		return false
	}
	return t.Store.LoadStep(0) == nil && t.Store.LoadOrigin().Latest == nil
}

func (s *service) onTimeout(tx *ringcore.Tx, _ none) (none, error) {
	t := s.openCaughtUp(tx) // which times out a run that is late
	if t == nil || t.Header.Deadline == 0 {
		return none{}, tx.Err()
	}
	deadline := record.TimeOf(t.Header.Deadline)
	if !tx.Passed(deadline) {
		t.setTimeoutTimer(deadline)
		return none{}, tx.Err()
	}
	tx.UseReserve()
	if !t.Header.Overdue { // else its reminders have begun
		t.setOverdueTimer(max(deadline.Add(overdueReminder).Sub(tx.Now()), 0))
	}
	return none{}, t.Store.Save()
}

// timeOut cancels a run that is late. One that compensates already is left to finish.
func (t *turn) timeOut() error {
	if t.awaitsFirstCall() {
		if err := t.advance(); err != nil || !t.Header.IsLate(t.Tx) { // it stays late if a deploy has removed the Timeout
			return err
		}
	}
	if t.Header.NeedsNoCancel() {
		return nil
	}
	t.Tx.UseReserve()
	if t.refuseCancel() != nil { // an earlier cancel comes first, and the function may go on after that
		t.setTimeoutTimer(t.Tx.Now().Add(timeoutPause))
		return nil
	}
	t.Header.RequestTimeout(t.Tx)
	t.warnOfTimeout()
	return t.advance()
}

// withTimeout returns the outcome of a run that ends by a cancel. After a timeout it is ErrTimeout, even if the function
// has returned a plain ErrCanceled, or that of one of its steps.
func (t *turn) withTimeout(failure error) error {
	if !t.Header.LastCanceledByTimeout() || typed.ProblemOf(failure).Is(ErrTimeout) {
		return failure
	}
	return fmt.Errorf("%w: %w", ErrTimeout, failure)
}
