package workflow

import (
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"

	"github.com/ringcore/ringcore/typed"
)

// stop is why a call of the function has been interrupted.
type stop uint8

const (
	notStopped stop = iota
	waits           // for the steps in Run.waiting
	yields          // it goes on in the next turn
	full            // it has reached a limit of the journal
	misfits         // see Run.reason
)

// unwinding is the panic that interrupts the function.
type unwinding struct{}

// interrupt ends this call of the function. It does not return.
func (w *Run) interrupt(why stop) {
	w.stopped = why
	panic(unwinding{})
}

// misfit interrupts the function, and has the run held.
func (w *Run) misfit(format string, args ...any) {
	w.reason = fmt.Sprintf(format, args...)
	w.interrupt(misfits)
}

// enter begins each method that the function can call. So one that recovers from being interrupted, or takes steps
// in a deferred function, changes nothing.
func (w *Run) enter() {
	switch {
	case w.stopped != notStopped:
		panic(unwinding{})
	case w.tx.Err() != nil: // the turn fails as a whole, and is tried again
		w.interrupt(yields)
	case w.inLocal:
		w.misfit("the function of local step %d uses its Run: take other steps before or after it", w.taken)
	}
}

// beforeWrite precedes each change of the journal. It ends a dry replay, and a turn that has written enough.
func (w *Run) beforeWrite() {
	w.checkAllTaken("goes another way")
	if panicking() {
		w.stack = debug.Stack()
		w.misfit("the function has panicked after %d steps, and a deferred function takes another: see the node's log", w.taken)
	}
	if w.dry || w.bytesWritten > bytesPerTurn {
		w.interrupt(yields)
	}
}

// panicking reports whether a panic has called the running function. The steps that it would take then are not those
// of the mended code. Only the stack can tell, since recover would end the panic.
func panicking() bool {
	var callers [32]uintptr
	n := runtime.Callers(3, callers[:])
	return slices.ContainsFunc(callers[:n], func(pc uintptr) bool { return runtime.FuncForPC(pc-1).Name() == "runtime.gopanic" })
}

// checkAllTaken holds the run if the function does something new although the journal has further steps. The same
// code cannot: what it has waited for before those steps has its outcome.
func (w *Run) checkAllTaken(does string) {
	if w.taken < len(w.steps) {
		w.misfit("the journal has %v, and the code %s before that", w.steps[w.taken], does)
	}
}

// guard calls fn, and notes why it has not returned.
func (w *Run) guard(fn func()) {
	defer func() {
		why := recover()
		if why != nil && w.stopped == notStopped {
			w.stopped = misfits
			w.reason = fmt.Sprintf("the function has panicked after %d steps: %.1000v", w.taken, why)
			w.stack = debug.Stack()
		}
	}()
	fn()
}

// execute calls the function from the top, and then the Undo functions if it has failed. The results count only if
// w.stopped is notStopped.
func (w *Run) execute() (value json.RawMessage, failure error) {
	w.guard(func() {
		d := w.service.workflows[w.origin.Workflow]
		if d == nil {
			w.misfit("this release has no workflow %q", w.origin.Workflow)
		}
		args := w.origin.Args
		if w.origin.Latest != nil {
			args = w.origin.Latest
		}
		value, failure = d.call(w, args)
	})
	if w.stopped == full {
		w.stopped = notStopped
		failure = fmt.Errorf("%w: a run may take %d steps and read %d MiB: use Restart or child workflows", ErrTooLong, MaxSteps, MaxBytes>>20)
	}
	w.guard(func() {
		w.enter()
		again, restarts := errors.AsType[*restart](failure)
		switch {
		case restarts && again.workflow != w.origin.Workflow:
			w.misfit("the function returns the Restart of another workflow, %q", again.workflow)
		case restarts:
			w.checkSize(again.args, "the arguments of Restart")
		case failure == nil:
			w.checkSize(value, "the function's result")
		default:
			w.undoAll()
		}
		w.checkAllTaken("ends")
	})
	return value, failure
}

// undoAll lets the open steps end, so that nothing happens after its compensation, and calls the Undo functions.
func (w *Run) undoAll() {
	w.undoing = true
	begun := w.steps[:w.taken]
	for _, s := range begun {
		w.cancel(s)
	}
	for _, s := range begun {
		if !s.done() {
			w.block(s)
		}
	}
	for i, undo := range slices.Backward(w.undos) {
		err := undo()
		w.enter()
		if err != nil {
			w.misfit("Undo function %d has failed after %d steps: %v", i+1, w.taken, err)
		}
	}
}

// take returns the function's next step. If the journal lacks it, begin starts it, and may give it its outcome.
func (w *Run) take(want step, args any, begin func(*step) error) *step {
	w.enter()
	if w.checking {
		want.digest = digestOf(want.key, args)
	}
	w.checkLimit(w.taken+1, MaxSteps)
	if w.taken < len(w.steps) {
		s := w.steps[w.taken]
		w.compare(s, &want)
		w.taken++
		return s
	}
	w.beforeWrite()
	if w.begun == stepsPerTurn {
		w.interrupt(yields)
	}
	s := new(want)
	s.index = w.taken
	s.began = w.tx.Now().UnixMicro()
	w.taken++
	w.begun++
	var err error
	w.guard(func() { // the function must not recover from a panic here, since the journal would have a gap
		w.spend(encodeArgs(args), s)
		err = begin(s)
	})
	w.enter()
	if err != nil {
		w.misfit("%v cannot begin: %v", s, err)
	}
	if !s.done() {
		s.store(w.tx)
	}
	w.steps = append(w.steps, s)
	w.forgetUnknownChanges()
	return s
}

// compare holds the run unless the code wants the step that the journal has. Only tests compare the arguments, so
// that a release may change them.
func (w *Run) compare(have, want *step) {
	switch {
	case have.kind != want.kind || have.name != want.name:
		w.misfit("the journal has %v, and the code takes (%s) in its place", have, describe(want.kind, want.name))
	case have.digest != want.digest && have.digest != 0 && want.digest != 0:
		w.misfit("%v has got other arguments in a replay: %s", have, notDeterministic)
	}
}

// await returns when s has its outcome, or ErrCanceled if this is the wait that the run's cancellation ends. try
// gives s its outcome, if that needs no answer. Otherwise the turn ends, until something happens to one of on.
func (w *Run) await(s *step, try func(), on ...*step) error {
	w.enter()
	here := waitPoint{Taken: w.taken, Step: s.index}
	// Before looking at the outcome, which may have come after the cancellation.
	if at := w.header.CanceledAt; at != nil && *at == here && !w.sawCancel {
		w.sawCancel = true
		return ErrCanceled
	}
	if w.cancelEnds(s) {
		w.beforeWrite()
		w.header.CanceledAt = &here
		w.sawCancel = true
		return ErrCanceled
	}
	if s.done() {
		return nil
	}
	try()
	if !s.done() {
		w.block(on...)
	}
	return nil
}

// cancelEnds reports whether a cancellation that no wait has returned yet ends the wait for s. A run that was held may
// have got the outcome of s meanwhile.
func (w *Run) cancelEnds(s *step) bool {
	pending := w.header.Canceled != 0 && w.header.CanceledAt == nil && !w.undoing
	return pending && (!s.done() || s.ended > w.header.Canceled)
}

// block ends the turn, until something happens to one of the steps.
func (w *Run) block(on ...*step) {
	w.checkAllTaken("waits")
	for _, s := range on {
		w.waiting = append(w.waiting, s.index)
	}
	w.interrupt(waits)
}

// resultOf returns the outcome of a step that is done.
func resultOf[R any](w *Run, s *step) (R, error) {
	value := s.outcome(w.tx)
	if s.readBy != w {
		s.readBy = w
		w.bytesRead += len(value)
	}
	w.checkLimit(w.bytesRead, MaxBytes)
	if s.progress == failed {
		var zero R
		return zero, new(mustDecode[typed.Problem](w, value, s))
	}
	return mustDecode[R](w, value, s), nil
}

// mustDecode holds the run if the stored value of what is no T.
func mustDecode[T any](w *Run, value []byte, what any) (v T) {
	if err := json.Unmarshal(value, &v); err != nil {
		w.misfit("%v: the stored value is no %T: %v", what, v, err)
	}
	return v
}

// encodeArgs is for weighing and comparing a step's arguments. It is empty for those that only another codec can write.
func encodeArgs(args any) []byte {
	encoded, _ := typed.JSON{}.Marshal(args)
	return encoded
}
