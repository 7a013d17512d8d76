package contain

import (
	"bytes"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
)

// Runner is a coroutine that runs one call after another. Its methods do nothing on a nil Runner.
//
// A coroutine always has one goroutine blocked in it, and a switch takes that one's place. While a handler runs, this is
// the caller. To let the caller go on without the handler, another goroutine yields instead of it, and stays blocked
// until the handler's goroutine ends.
type Runner struct {
	pool      *Pool
	resume    func() (struct{}, bool)
	stop      func()
	yield     func(struct{}) bool
	note      note
	idleTicks int // guarded by Pool.mu

	mu         sync.Mutex // held for a few instructions; guards the rest
	state      state
	call       Call
	handler    Handler
	result     Result
	callerGone chan struct{} // nil until the state is left; closed once the caller has its result
	active     bool          // the handler has entered the host since the last tick
	ticks      ticks
}

// The states of a Runner:
//
//	idle ⇄ inHandler ⇄ inHost
//	           └─▶ left
type state uint8

const (
	idle      state = iota
	inHandler       // the service's code runs
	inHost          // it has called the node's, which is never abandoned half way
	left            // the caller has gone on
)

// run runs a call, on the caller's goroutine.
func (r *Runner) run(c *Call, h Handler) Result {
	// The watchdog reads neither while the runner is idle.
	r.call = *c
	r.handler = h
	r.resume()
	result := r.result
	if r.callerGone != nil {
		close(r.callerGone)
		return result
	}
	r.call = Call{}
	r.handler = nil
	r.result = Result{}
	r.pool.put(r)
	return result
}

// loop is the coroutine.
func (r *Runner) loop(yield func(struct{}) bool) {
	defer r.pool.forget(r)
	r.yield = yield
	r.note.setGoroutine()
	for {
		if waits := r.serve(); !waits {
			return
		}
		if resumed := yield(struct{}{}); !resumed {
			return
		}
	}
}

// serve runs the handler, and reports whether the caller still waits for it.
func (r *Runner) serve() (waits bool) {
	r.begin()
	var done Result
	returned := false
	defer func() {
		if why := recover(); why != nil {
			crash(why)
		}
		runtime.UnlockOSThread() // in case the handler has not
		waits = r.end(done, returned)
	}()
	done.Reply, done.Err = r.handler.Handle(r)
	returned = true
	return false
}

// crash ends the process because of a panic of the node's own code. The coroutine would hand it to a caller that may
// have gone.
func crash(why any) {
	report := fmt.Sprintf("%v\n\n%s", why, debug.Stack())
	go func() { panic(report) }()
	select {}
}

func (r *Runner) begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state = inHandler
	r.ticks = ticks{}
	r.note.write(&r.call)
}

// end takes the handler's result, and reports whether the caller still waits for it. A handler that has not returned
// has ended its goroutine, as t.Fatal does.
func (r *Runner) end(done Result, returned bool) (waits bool) {
	r.mu.Lock()
	if !returned && r.state != left {
		r.release(failed(fail(Abandoned, "%s has called runtime.Goexit", r.call.Name())))
	}
	if r.state == left {
		r.mu.Unlock()
		<-r.callerGone // else the coroutine would end under it
		return false
	}
	r.state = idle
	r.result = done
	r.note.clear()
	r.mu.Unlock()
	return true
}

// release lets the caller go on, with result. mu is held.
func (r *Runner) release(result Result) {
	r.state = left
	r.result = result
	r.call.Key = bytes.Clone(clip(r.call.Key, maxKey)) // the caller may reuse both
	r.call.Body = bytes.Clone(clip(r.call.Body, maxBody))
	r.callerGone = make(chan struct{})
	r.note.clear()
	go r.yield(struct{}{})
}

// Enter precedes each use that a handler makes of the node, which keeps the call from being abandoned until Leave. If
// it has been, Enter ends the goroutine. Its result is for Leave, so that they can nest.
func (r *Runner) Enter() (outermost bool) {
	if r == nil {
		return false
	}
	r.mu.Lock()
	was := r.state
	if was == inHandler {
		r.state = inHost
		r.active = true
	}
	r.mu.Unlock()
	if was == left {
		runtime.Goexit()
	}
	return was == inHandler
}

// Leave ends what Enter has begun.
func (r *Runner) Leave(outermost bool) {
	if !outermost {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state == inHost {
		r.state = inHandler
	}
}

// Visit precedes a callback of the handler from within the node, for the next record of a scan. Enter must follow it. A
// coverage query or a hook may take longer than the limit while its scans advance.
func (r *Runner) Visit() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state != inHost {
		return
	}
	r.state = inHandler
	if r.call.Kind == Cover || r.call.Kind == Hook {
		r.ticks.still = 0
	}
}
