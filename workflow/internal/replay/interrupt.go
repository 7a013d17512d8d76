package replay

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file ends a call of the function, also of one that recovers from panics or starts goroutines.

// Stop is why a call of the function has been interrupted.
type Stop uint8

// The reasons to stop.
const (
	NotStopped Stop = iota
	Waits           // for the steps in Replay.waiting
	Yields          // it goes on in the next turn
	full            // it has reached a limit of the journal
	Misfits         // see Replay.Reason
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
const maxEscapes = 5 * record.MaxSteps

// maxEscapeTime ends a loop that sleeps between its tries.
const maxEscapeTime = time.Second

// loops reports whether a function that was interrupted keeps coming back.
func (e *escapes) loops() bool {
	return e.afterStop > maxEscapes || time.Since(e.since) >= maxEscapeTime
}

// ErrOtherGoroutine is what a Run returns to any goroutine but the function's.
var ErrOtherGoroutine = errors.New("the function uses its Run in another goroutine: begin several steps and then wait for them, or use First")

// Interrupt ends this call of the function. It does not return.
func (r *Replay) Interrupt(why Stop) {
	r.Stopped = why
	panic(unwinding{})
}

// Misfit interrupts the function, and has the run held.
func (r *Replay) Misfit(format string, args ...any) {
	r.holdFor(fmt.Sprintf(format, args...))
	panic(unwinding{})
}

func (r *Replay) holdFor(reason string) {
	r.Stopped = Misfits
	r.Reason = reason
}

// Enter begins each method that the function can call. It fails on any goroutine but the function's, where a panic would
// end the process. The method must then return, and touch nothing.
func (r *Replay) Enter() error {
	if onOwnGoroutine() {
		r.proceed()
		return nil
	}
	uses := r.escapes.foreign.Add(1)
	if r.escapes.over.Load() {
		r.Code.LateGoroutine.Store(&r.Origin.Workflow)
	}
	if uses > maxEscapes {
		runtime.Goexit()
	}
	return ErrOtherGoroutine
}

// proceed returns if the function may go on.
func (r *Replay) proceed() {
	r.CheckNotStopped()
	switch {
	case r.escapes.foreign.Load() > 0:
		r.Misfit("%v", ErrOtherGoroutine)
	case r.inLocal:
		r.Misfit("the function of local step %d uses its Run: take other steps before or after it", r.Taken)
	}
}

// CheckNotStopped interrupts the function again if it has recovered from that, or takes steps in a deferred function.
func (r *Replay) CheckNotStopped() {
	switch {
	case r.Stopped != NotStopped:
		r.interruptAgain()
	case r.Mode != detached && r.Tx.Err() != nil: // the turn fails as a whole, and is tried again
		r.Interrupt(Yields)
	}
}

func (r *Replay) interruptAgain() {
	if r.escapes.afterStop == 0 {
		r.escapes.since = time.Now()
	}
	r.escapes.afterStop++
	if r.escapes.loops() {
		r.holdFor("the function calls recover in a loop, and so never lets a wait end its turn: take no steps under a recover")
		runtime.Goexit()
	}
	panic(unwinding{})
}

// isolate calls fn on a goroutine of its own, and waits for that. Only ending its goroutine stops a function that
// recovers from every panic.
func (r *Replay) isolate(fn func()) {
	r.paused = make(chan struct{})
	go func() {
		defer close(r.paused)
		growStack(0)
		debug.SetPanicOnFault(true) // see onOwnGoroutine
		fn()
		r.returned = true
	}()
	r.awaitPause()
}

// awaitPause waits until the function has ended, or is resident and blocked.
func (r *Replay) awaitPause() {
	_, waits := <-r.paused
	exited := !waits && !r.returned
	r.escapes.over.Store(true)
	switch {
	case r.escapes.foreign.Load() > 0:
		r.holdFor(ErrOtherGoroutine.Error())
	case exited && r.Stopped != Misfits:
		r.holdFor("the function has called runtime.Goexit: return an error instead")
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
func (r *Replay) guard(fn func()) {
	defer func() {
		why := recover()
		if why != nil && r.Stopped == NotStopped {
			r.Stopped = Misfits
			r.Reason = fmt.Sprintf("the function has panicked after %d steps: %.1000v", r.Taken, why)
			r.Stack = debug.Stack()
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
