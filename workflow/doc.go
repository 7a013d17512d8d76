// Package workflow provides durable workflows: processes of several steps, written as one Go function, that survive
// crashes and deployments.
//
//	var checkout = workflow.Workflow[Order, Receipt]{Service: "orders", Name: "checkout", StopOnCancel: true}
//
//	func onCheckout(w *workflow.Run, o Order) (Receipt, error) {
//		if o.SKU == "" {
//			return Receipt{}, ErrNoSKU
//		}
//		w.Undo(func() error { return workflow.Call(w, release, o.SKU, w.Key()).Err() })
//		if err := workflow.Call(w, reserve, o.SKU, w.Key()).Err(); err != nil {
//			return Receipt{}, err
//		}
//		return workflow.Do(w, charge, o.Payment).Wait()
//	}
//
// A [Workflow] declares a workflow, and [Service] registers it with its function, tasks and signals. A run is one
// instance of a workflow, under a key that you choose (a workflow ID). The function uses its [Run] to take steps,
// which are operations whose outcomes Ringcore records:
//
//   - [Do] runs a task (an activity), such as a call to another system.
//   - [Call] runs a command: a method of a Ringcore service that changes the state of one key atomically.
//   - [Child] runs another workflow, and [Go] a branch of this one.
//   - [Local] and [Update] call a quick function, and record its result.
//   - [Run.After] starts a timer, and [Signal.Next] receives a signal. [Signal.Poll] takes one only if it has arrived.
//   - [Request.Next] receives a call that waits for the function's reply.
//
// A step that takes time begins at once, and returns a [Future] on which the function can wait. [Run.First] and [Finished]
// wait for several.
//
// By default a task fails after ten tries. If a task must happen, declare it with Retry: typed.Retry{For:
// typed.Forever}. Its step is then tried for as long as the other system is down.
//
// [Workflow.Begin] starts a run, and returns its ID, the execution. [Workflow.Only] and [Signal.Only] take that, so that a
// result, a cancel or a signal applies to this run and to no other run of the key.
//
// [Each] runs a task for each item of a list, as one step. A [Schedule] starts runs at fixed times.
// [SendOrStart] signals a run, and starts it if none is open. Workflow.Timeout cancels a run that takes too long.
//
// # Turns
//
// A waiting run has no goroutine. It exists only as its journal (event history), which stores each step with its
// outcome. Each event, such as a signal or the end of a step, is handled in a turn: one atomic command on the run's
// key. A turn records the event, and then replays the function from the top. Steps that are in the journal return
// their recorded outcomes, and new steps begin. The turn ends when the function waits for a step that has not
// finished.
//
// So the function must be deterministic. It may depend only on its arguments and the outcomes of its steps, and not on
// the clock, the order of a Go map, outside variables or goroutines. Calls that the function has deferred run at the
// end of every turn, so use [Run.Undo] instead of defer to compensate.
//
// If the function panics, or no longer matches the journal, the run is held (suspended). It loses nothing, and resumes
// once you deploy fixed code. To change the steps of a workflow that has open runs, declare a [Change]. If you have
// already deployed changed steps without one, see [Workflow.Earlier].
//
// Each turn calls the function on a separate goroutine, and waits for it.
//
// # Long runs
//
// A replay takes longer as the journal grows. If a workflow takes hundreds of steps, set Workflow.Resident. The
// function of a long run then stays in memory while it waits, and most turns continue it without a replay.
//
// A journal is limited to [MaxSteps] and [MaxBytes]. A loop that may exceed those should call [Run.ShouldRestart]
// before each round, and return [Workflow.Restart] (continue-as-new) when that is true.
package workflow
