// Package workflow provides durable workflows: processes of several steps, written as one Go function, that survive
// crashes and deployments.
//
//	var checkout = workflow.Workflow[Order, Receipt]{Service: "orders", Name: "checkout"}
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
// A [Workflow] is the declaration, and a [Run] is one execution of it, under a key. Its steps are tasks ([Do]),
// commands of any key ([Call]), other workflows ([Child]), functions ([Local], [Update]), timers ([Run.After]) and
// signals ([Signal.Next]). Those that take time begin at once and return a [Future]. [Service] registers it all.
//
// Give each task that must happen Retry: typed.Retry{For: typed.Forever}. Its step then waits out an outage.
//
// [Each] runs a task for each item of a list, as one step. A [Schedule] starts runs at fixed times.
//
// # Turns
//
// A waiting run has no goroutine. It exists only as its journal (event history), which stores each step with its
// outcome. Each event, such as a signal or the end of a step, is handled in a turn: one atomic command on the run's
// key. A turn records the event, and then replays the function from the top. Steps that are in the journal return
// their recorded outcomes, and new steps begin. The turn ends when the function waits for a step that has not
// finished.
//
// So the function must be deterministic. It may depend only on its arguments and the outcomes of its steps, and not
// on the clock, the order of a Go map, outside variables or goroutines. Deferred functions run at the end of each
// turn, so use [Run.Undo] to compensate. If the function panics, or no longer matches the journal, the run is held
// (suspended). It loses nothing, and resumes once the code is fixed. See [Change] for changing the steps, and
// [Workflow.Earlier] if you have changed them without one.
//
// Each turn calls the function on a separate goroutine, and waits for it.
//
// # Long runs
//
// A replay takes longer as the journal grows. With Workflow.Resident, the function of a long run keeps its goroutine
// instead, and most turns let it go on. A journal is also limited, so a loop asks [Run.ShouldRestart].
package workflow
