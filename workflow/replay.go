package workflow

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"slices"

	"github.com/ringcore/ringcore/typed"
)

// beforeWrite precedes each change of the journal. It ends a dry replay, and a turn that has written enough.
func (w *Run) beforeWrite() {
	w.checkAllTaken("goes another way")
	if panicking() {
		w.stack = debug.Stack()
		w.misfit("the function has panicked after %d steps, and a deferred function takes another: see the node's log", w.taken)
	}
	if w.mode != live || w.full() {
		w.interrupt(yields)
	}
	w.behind = false
	w.noteUndoing()
	w.forgetUnaskedChanges()
}

// execute calls the function from the top, and then the Undo functions if it has failed. The results count only if
// w.stopped is notStopped. After a Restart, value is its arguments.
func (w *Run) execute() (value json.RawMessage, failure error) {
	w.isolate(func() { value, failure = w.callAndUndo() })
	return value, failure
}

// call calls the function from the top.
func (w *Run) call() (value json.RawMessage, failure error) {
	w.guard(func() {
		d := w.service.workflows[w.origin.Workflow]
		if d == nil {
			w.misfit("this release has no workflow %q", w.origin.Workflow)
		}
		result, err := d.call(w, w.origin.arguments())
		_ = typed.ProblemOf(err) // it panics on a nil pointer in an error, which must hold the run
		value, failure = result, err
		w.exhausted = w.exhaustedStep(err)
	})
	if w.stopped == full {
		w.stopped = notStopped
		failure = fmt.Errorf("%w: a run may take %d steps and read %d MiB, and its batches may have %d items of %d MiB in all: use Restart or child workflows",
			ErrTooLong, MaxSteps, MaxBytes>>20, MaxItems, MaxBatchBytes>>20)
	}
	return value, failure
}

func (w *Run) callAndUndo() (value json.RawMessage, failure error) {
	value, failure = w.call()
	if w.stopped != notStopped {
		return value, failure
	}
	w.guard(func() {
		w.proceed()
		again, restarts := errors.AsType[*restart](failure)
		switch {
		case restarts && again.workflow != w.origin.Workflow:
			w.misfit("the function returns the Restart of another workflow, %q", again.workflow)
		case restarts:
			value = again.encode(w, w.origin.arguments())
			w.checkSize(value, "the arguments of Restart")
		case failure == nil:
			w.checkSize(value, "the function's result")
		default:
			w.undoAll()
		}
		w.checkAllTaken("ends")
	})
	return value, failure
}

// take returns the function's next step; nil to another goroutine. If the journal lacks the step, begin starts it, and
// may give it its outcome.
func (w *Run) take(to target, args arguments, begin func(*step) error) *step {
	if w.enter() != nil {
		return nil
	}
	w.checkLimit(w.taken+1, MaxSteps)
	if w.taken < len(w.steps) {
		s := w.steps[w.taken]
		w.compare(s, to, args)
		if again := w.header.Course.Again; len(again) > 0 && again[0] == s.index {
			return w.retake(s.successor(to), args, begin)
		}
		w.taken++
		w.pass()
		return s
	}
	w.beforeWrite()
	s := &step{index: w.taken, target: to}
	w.begin(s, args, begin)
	w.steps = append(w.steps, s)
	return s
}

// pass notes that the function has got past something that the run has recorded.
func (w *Run) pass() {
	w.position++
	w.gathered = 0
	w.sightings.makeFinal()
}

// begin starts the function's next step, and stores it.
func (w *Run) begin(s *step, args arguments, start func(*step) error) {
	if w.begun == stepsPerTurn {
		w.interrupt(yields)
	}
	s.began = w.tx.Now().UnixMicro()
	if w.header.Course.Format >= format2 {
		s.ticket = 1 + rand.Uint32N(math.MaxInt32)
	}
	w.taken++
	var err error
	w.guard(func() { // the function must not recover from a panic here, since the journal would have a gap
		encoded := args.encode()
		s.digest = digestOf(s.target, encoded)
		s.argsSize = len(encoded)
		w.checkNotMoved(s, s.digest, args)
		w.spend(encoded, s)
		err = start(s)
	})
	w.checkNotStopped()
	if err != nil {
		w.misfit("%v cannot begin: %v", s, err)
	}
	if !s.done() {
		w.storeStep(s)
	}
	w.bytesWritten += s.cost(w.tx.Key())
	w.begun++
	w.pass()
}

// await returns when s has its outcome, or ErrCanceled if a cancel of the run ends this wait. try gives s its outcome,
// if that needs no answer. Otherwise the turn ends, until something happens to one of on.
func (w *Run) await(s *step, try func(), on ...*step) error {
	here := waitPoint{Taken: w.taken, Step: s.index}
	// Before looking at the outcome, which may have come after the cancel.
	if at := w.nextCanceledWait(); at != nil && *at == here {
		w.cancelsSeen++
		w.pass()
		return ErrCanceled
	}
	w.reach(on...)
	if w.cancelEnds(s) {
		w.beforeWrite()
		w.warnOfRepeatedCancel(s)
		w.header.CanceledAt = new(here)
		w.cancelsSeen++
		w.pass()
		return ErrCanceled
	}
	if s.kind != firstStep || !s.done() {
		w.wake(on)
	}
	if !s.done() && w.mode != detached {
		try()
	}
	if !s.done() {
		w.block(on...)
	}
	w.position++
	w.gather(s)
	return nil
}

// reach notes that the function has come to a wait for the steps.
func (w *Run) reach(steps ...*step) {
	awaited := func(s *step) bool { return slices.Contains(w.header.Waiting, s.index) }
	if w.behind && w.taken == len(w.steps) && slices.ContainsFunc(steps, awaited) {
		w.behind = false
	}
}

// block ends the turn, until something happens to one of the steps.
func (w *Run) block(on ...*step) {
	w.checkAllTaken("waits")
	w.behind = false
	w.noteUndoing()
	for _, s := range on {
		w.waiting = append(w.waiting, s.index)
	}
	w.interrupt(waits)
}
