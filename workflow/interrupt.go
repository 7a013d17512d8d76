package workflow

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync/atomic"
)

// This file ends a call of the function, also of one that recovers from panics or starts goroutines.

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

// escapes counts the uses of a Run that it has refused.
type escapes struct {
	afterStop int
	foreign   atomic.Int64 // by other goroutines
	over      atomic.Bool  // the call has ended
}

// maxEscapes is the number of refused uses from which a goroutine is taken to loop for ever, and is ended. A correct
// function comes back once for each of its deferred calls.
const maxEscapes = 5 * MaxSteps

var errOtherGoroutine = errors.New("the function uses its Run in another goroutine: begin several steps and then wait for them, or use First")

// interrupt ends this call of the function. It does not return.
func (w *Run) interrupt(why stop) {
	w.stopped = why
	panic(unwinding{})
}

// misfit interrupts the function, and has the run held.
func (w *Run) misfit(format string, args ...any) {
	w.holdFor(fmt.Sprintf(format, args...))
	panic(unwinding{})
}

func (w *Run) holdFor(reason string) {
	w.stopped = misfits
	w.reason = reason
}

// enter begins each method that the function can call. It fails on any goroutine but the function's, where a panic would
// end the process. The method must then return, and touch nothing.
func (w *Run) enter() error {
	if onOwnGoroutine() {
		w.proceed()
		return nil
	}
	uses := w.escapes.foreign.Add(1)
	if w.escapes.over.Load() {
		w.service.lateGoroutine.Store(&w.origin.Workflow)
	}
	if uses > maxEscapes {
		runtime.Goexit()
	}
	return errOtherGoroutine
}

// proceed returns if the function may go on.
func (w *Run) proceed() {
	w.checkNotStopped()
	switch {
	case w.escapes.foreign.Load() > 0:
		w.misfit("%v", errOtherGoroutine)
	case w.inLocal:
		w.misfit("the function of local step %d uses its Run: take other steps before or after it", w.taken)
	}
}

// checkNotStopped interrupts the function again if it has recovered from that, or takes steps in a deferred function.
func (w *Run) checkNotStopped() {
	switch {
	case w.escapes.afterStop > maxEscapes:
		w.holdFor("the function calls recover in a loop, and so never lets a wait end its turn: take no steps under a recover")
		runtime.Goexit()
	case w.stopped != notStopped:
		w.escapes.afterStop++
		panic(unwinding{})
	case w.mode != detached && w.tx.Err() != nil: // the turn fails as a whole, and is tried again
		w.interrupt(yields)
	}
}

// isolate calls fn on a goroutine of its own, and waits for that. Only ending its goroutine stops a function that
// recovers from every panic.
func (w *Run) isolate(fn func()) {
	returned := false
	done := make(chan struct{})
	go func() {
		defer close(done)
		if rootFrame.Load() == 0 {
			rootFrame.Store(outermostFunction())
		}
		fn()
		returned = true
	}()
	<-done
	w.escapes.over.Store(true)
	switch {
	case w.escapes.foreign.Load() > 0:
		w.holdFor(errOtherGoroutine.Error())
	case !returned && w.stopped != misfits:
		w.holdFor("the function has called runtime.Goexit: return an error instead")
	}
}

// rootFrame is the address of the function with which isolate's goroutines begin.
var rootFrame atomic.Uintptr

// onOwnGoroutine reports whether a panic here would reach guard. iter.Pull passes on those of its coroutine.
func onOwnGoroutine() bool {
	root := outermostFunction()
	return root == rootFrame.Load() || runtime.FuncForPC(root).Name() == "runtime.corostart"
}

// outermostFunction returns the address of the function with which this goroutine has begun.
func outermostFunction() uintptr {
	callers := make([]uintptr, 32)
	n := runtime.Callers(1, callers)
	for n == len(callers) {
		callers = make([]uintptr, 4*n)
		n = runtime.Callers(1, callers)
	}
	return runtime.FuncForPC(callers[n-2] - 1).Entry() // the last is runtime.goexit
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

// panicking reports whether a panic has called the running function. The steps that it would take then are not those
// of the mended code. Only the stack can tell, since recover would end the panic.
func panicking() bool {
	var callers [32]uintptr
	n := runtime.Callers(3, callers[:])
	return slices.ContainsFunc(callers[:n], func(pc uintptr) bool { return runtime.FuncForPC(pc-1).Name() == "runtime.gopanic" })
}
