package replay

import (
	"math"
	"slices"
	"strconv"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file decides which branch runs next.
//
// Branches share variables, so every replay must run them in the same order. It would not do to let a branch run on for as
// long as its steps have outcomes, since a later replay has more of those. So a branch parks at every wait, and the one goes
// on whose event has the earliest time. The journal has those times, and they rise strictly (Header.NextTime). An event that
// is still to come is later than all that have been given out, so each call repeats the order of the call before it, and
// then extends that.
//
// The rule is a stored format, which docs/maintainers/formats.md states. A release that changed it would hold open runs.

// The times of what is no event of the journal.
const (
	atOnce = 0
	never  = math.MaxInt64
)

// wait is what a parked branch waits for.
type wait struct {
	step *record.Step   // as in Await
	on   []*record.Step // likewise
	cond func() bool    // in place of a step
	firm bool           // nothing else ends it

	launched bool         // of a batch: its try has been called
	winner   *record.Step // of a First that is decided
	reason   reason       // why the branch was resumed last
}

// A reason is why a parked branch runs.
type reason uint8

const (
	awaited  reason = iota
	toSettle        // it calls the try of Await, and stays parked
	branchCanceled
	runCanceled
	undoSkipped
)

// A wakeup is when and why a parked branch is to run.
type wakeup struct {
	at     int64
	reason reason
}

func (e wakeup) or(other wakeup) wakeup {
	if other.at < e.at {
		return other
	}
	return e
}

// Until is workflow.Run.Until.
func (r *Replay) Until(cond func() bool) error {
	if err := r.Enter(); err != nil {
		return err
	}
	if r.isStopping() {
		r.Interrupt(canceled)
	}
	if r.branches != nil {
		r.leaveIfCanceled()
	}
	switch {
	case r.holds(cond):
		return nil
	case r.branches == nil:
		r.Misfit("after %d steps, the function waits in Until, and has no branch that could end that", r.Taken)
	}
	return r.park(wait{cond: func() bool { return r.holds(cond) }}, nil)
}

// holds calls an author's condition. That may belong to another branch than the current one, which must not get its panic.
func (r *Replay) holds(cond func() bool) (holds bool) {
	r.callback = inCondition
	r.guard(func() { holds = cond() })
	r.callback = inNoCallback
	r.CheckNotStopped()
	return holds
}

// awaitAmongBranches is Await.
func (r *Replay) awaitAmongBranches(s *record.Step, try func(), on []*record.Step) error {
	r.leaveIfCanceled()
	return r.park(wait{step: s, on: slices.Clone(on)}, try)
}

func (r *Replay) awaitFirmly(w wait) {
	w.firm = true
	_ = r.park(w, nil) // only a cancel is an error
}

// park returns when the current branch may go on. The root runs the others meanwhile. try is as in Await. It stays on this
// stack, or runs without branches would allocate it too.
func (r *Replay) park(w wait, try func()) error {
	bs := r.branches
	b := bs.current
	b.wait = w
	bs.parked = append(bs.parked, b)
	for r.letOthersRun(b); b.wait.reason == toSettle; r.letOthersRun(b) {
		try()
		r.CheckNotStopped()
		b.wait.launched = true
	}
	w, b.wait = b.wait, wait{}
	r.position++
	switch {
	case w.reason == runCanceled:
		r.cancelsSeen++
		r.pass()
		return r.cancelError()
	case w.reason == branchCanceled && w.step != nil && w.step.Kind == record.EachStep: // its Undo needs its outcomes
		return typed.ErrCanceled
	case w.reason != awaited:
		b.unwind()
	}
	return nil
}

func (r *Replay) letOthersRun(b *branch) {
	if b.isRoot() {
		r.runOthers()
		return
	}
	unlockThread()
	if !b.yield(struct{}{}) {
		panic(unwinding{})
	}
}

// runOthers returns when the root's event is the earliest.
func (r *Replay) runOthers() {
	bs := r.branches
	for {
		i, e := r.earliest()
		if e.at == never {
			r.rest()
			continue
		}
		b := bs.parked[i]
		r.note(b, e)
		b.wait.reason = e.reason
		if e.reason != toSettle { // else the events are compared again by their stored times, as a replay will
			bs.parked = slices.Delete(bs.parked, i, i+1)
			bs.clock = max(bs.clock, e.at)
			r.reach(b.wait.on...)
		}
		if b.isRoot() {
			return
		}
		r.run(b)
	}
}

// earliest returns the next event, and the place of its branch among the parked ones. A tie goes to the longest waiter.
func (r *Replay) earliest() (place int, first wakeup) {
	first.at = never
	for i, b := range r.branches.parked {
		if e := r.wakeupOf(b); e.at < first.at {
			place, first = i, e
		}
		if first.at == atOnce {
			break
		}
	}
	return place, first
}

// note stores what later calls need to repeat an event.
func (r *Replay) note(b *branch, e wakeup) {
	r.Header.NoteTime(e.at)
	if e.reason == runCanceled && r.nextCanceledWait() == nil {
		r.BeforeWrite()
		r.warnOfRepeatedCancel(b.wait.subject())
		r.Header.DeliverCancel(record.WaitPoint{Taken: r.Taken, Step: b.wait.index(), At: e.at, Lasts: r.cancelWillLast()})
	}
}

func (w *wait) index() int {
	if w.step == nil {
		return record.UntilWait
	}
	return w.step.Index
}

func (w *wait) subject() any {
	if w.step == nil {
		return "a condition"
	}
	return w.step
}

// wakeupOf returns what ends b's wait first.
func (r *Replay) wakeupOf(b *branch) wakeup {
	w := &b.wait
	switch {
	case b.isRoot() && !w.firm && !r.Undoing:
		return r.endOf(w).or(wakeup{r.timeOfCancel(w), runCanceled})
	case b.isRoot(), w.firm:
		return r.endOf(w)
	case b.mustLeave():
		return wakeup{atOnce, branchCanceled}
	case r.branches.restarting && !b.isStopping():
		return wakeup{at: never}
	case b.inUndo != nil && b.inUndo.skip != nil:
		return r.endOf(w).or(wakeup{b.inUndo.skip.At, undoSkipped})
	}
	return r.endOf(w)
}

// timeOfCancel returns when a cancel of the run was asked for that may end a wait of the root.
func (r *Replay) timeOfCancel(w *wait) int64 {
	switch recorded := r.nextCanceledWait(); {
	case recorded != nil && recorded.Step == w.index():
		return recorded.At
	case recorded == nil && r.Header.CancelPending() && r.Taken == len(r.Steps):
		return r.Header.Canceled
	}
	return never
}

// endOf returns when w has ended, or when what it needs for that has arrived.
func (r *Replay) endOf(w *wait) wakeup {
	s := w.step
	switch {
	case s == nil && w.cond():
		return wakeup{at: atOnce}
	case s == nil, r.awaitsDormant(w):
		return wakeup{at: never}
	case s.Kind == record.FirstStep && s.Progress == record.StepSucceeded && !w.firm: // before its losers get any further
		return wakeup{at: timeOf(w.winnerOfRace())}
	case s.Done():
		return wakeup{at: timeOf(s)}
	case w.firm, r.Taken < len(r.Steps), r.Mode == detached:
		return wakeup{at: never}
	case s.Kind == record.EachStep && !w.launched:
		return wakeup{atOnce, toSettle}
	}
	at := int64(never)
	for _, rival := range w.on {
		if rival.Done() {
			at = min(at, timeOf(rival))
		} else if arrived, ready := r.Judge().readyAt(rival); ready {
			at = min(at, arrived)
		}
	}
	return wakeup{at, toSettle}
}

func timeOf(s *record.Step) int64 {
	switch {
	case !s.Done():
		return never
	case s.Kind == record.BranchStep:
		return atOnce
	}
	return s.Ended
}

// winnerOfRace returns the race's own step if the code no longer has its winner, for which First holds the run.
func (w *wait) winnerOfRace() *record.Step {
	if w.winner == nil {
		w.winner = w.step
		index, _ := strconv.Atoi(string(w.step.Value)) // a Judge has written it
		if i := slices.IndexFunc(w.on, func(s *record.Step) bool { return s.Index == index }); i >= 0 {
			w.winner = w.on[i]
		}
	}
	return w.winner
}

// awaitsDormant reports whether w needs a step that a retry has left dormant. Only rest wakes that, since other branches may
// have yet to take their recorded steps.
func (r *Replay) awaitsDormant(w *wait) bool {
	if len(r.Header.Course.Dormant) == 0 || w.firm || w.step == nil {
		return false
	}
	decided := w.step.Kind == record.FirstStep && w.step.Done()
	return !decided && slices.ContainsFunc(w.on, r.IsDormant)
}

// rest ends the turn, since all branches wait.
func (r *Replay) rest() {
	var open, dormant []*record.Step
	for _, b := range r.branches.parked {
		if r.awaitsDormant(&b.wait) {
			dormant = append(dormant, b.wait.on...)
		}
		for _, s := range b.wait.on {
			if s.Kind != record.BranchStep && !s.Done() {
				open = append(open, s)
			}
		}
	}
	r.wake(dormant)
	r.noteWait(open...)
	if len(open) == 0 {
		r.Misfit("after %d steps, the function and its %d open branches all wait for each other, and none for a step",
			r.Taken, len(r.branches.parked)-1)
	}
	r.endTurn(Waits)
}

// unparkRoot follows an interruption that another branch has caused, and after which the root goes on.
func (bs *branches) unparkRoot() { bs.parked = slices.DeleteFunc(bs.parked, (*branch).isRoot) }
