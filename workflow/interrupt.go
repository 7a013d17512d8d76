package workflow

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"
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
	since     time.Time    // the first of those
	foreign   atomic.Int64 // by other goroutines
	over      atomic.Bool  // the call has ended
}

// maxEscapes is the number of refused uses from which a goroutine is taken to loop for ever, and is ended. A correct
// function comes back once for each of its deferred calls.
const maxEscapes = 5 * MaxSteps

// maxEscapeTime ends a loop that sleeps between its tries.
const maxEscapeTime = time.Second

// loops reports whether a function that was interrupted keeps coming back.
func (e *escapes) loops() bool {
	return e.afterStop > maxEscapes || time.Since(e.since) >= maxEscapeTime
}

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
	case w.stopped != notStopped:
		w.interruptAgain()
	case w.mode != detached && w.tx.Err() != nil: // the turn fails as a whole, and is tried again
		w.interrupt(yields)
	}
}

func (w *Run) interruptAgain() {
	if w.escapes.afterStop == 0 {
		w.escapes.since = time.Now()
	}
	w.escapes.afterStop++
	if w.escapes.loops() {
		w.holdFor("the function calls recover in a loop, and so never lets a wait end its turn: take no steps under a recover")
		runtime.Goexit()
	}
	panic(unwinding{})
}

// isolate calls fn on a goroutine of its own, and waits for that. Only ending its goroutine stops a function that
// recovers from every panic.
func (w *Run) isolate(fn func()) {
	returned := false
	done := make(chan struct{})
	go func() {
		defer close(done)
		growStack(0)
		debug.SetPanicOnFault(true) // see onOwnGoroutine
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

// growStack makes room for a step while the stack is still empty. Growing it later means copying all its frames, several
// times in each turn. The index keeps the compiler from removing the array.
//
//go:noinline
func growStack(i int) byte {
	var room [12 << 10]byte
	return room[i]
}

// onOwnGoroutine reports whether a panic here would reach guard. iter.Pull passes on those of its coroutine.
//
// Go gives a goroutine no name, and walking the stack at each step is slow. So isolate marks its goroutine with
// SetPanicOnFault: that setting is cheap to read, and no other goroutine inherits it.
func onOwnGoroutine() bool {
	if marked := debug.SetPanicOnFault(true); marked {
		return true
	}
	debug.SetPanicOnFault(false)
	return outermostFunction() == "runtime.corostart"
}

// outermostFunction returns the name of the function with which this goroutine has begun.
func outermostFunction() string {
	callers := make([]uintptr, 32)
	n := runtime.Callers(1, callers)
	for n == len(callers) {
		callers = make([]uintptr, 4*n)
		n = runtime.Callers(1, callers)
	}
	return runtime.FuncForPC(callers[n-2] - 1).Name() // the last is runtime.goexit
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
	return slices.Contains(callers[:n], panicSite)
}

// panicSite is the place in the runtime from which a panic calls deferred functions.
var panicSite = func() (site uintptr) {
	defer func() {
		var callers [1]uintptr
		runtime.Callers(2, callers[:])
		site = callers[0]
		_ = recover()
	}()
	panic(unwinding{})
}()
