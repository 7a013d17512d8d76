// Package workflow runs a process of several steps as one function, which outlives any machine.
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
// [Each] runs a task for each item of a list, as one step. A [Schedule] starts runs at fixed times.
//
// # Turns
//
// A run that waits is only records: its journal, which has each step with its outcome. Whatever happens to the run is
// a command of its key, called a turn. A turn stores what has happened, and calls the function from the top. Steps that
// the journal has return what they returned before, new ones begin, and a wait without an outcome ends the call.
//
// So the function must take the same steps each time. It may depend on its arguments and on the outcomes of its steps,
// and on nothing else: no clock, no order of a Go map, no variable outside itself, no goroutine. Deferred functions
// run at the end of each turn, so use [Run.Undo] to compensate. A run whose function panics, or no longer fits its
// journal, is held: it loses nothing, and goes on when the code is right. See [Change] for changing the steps.
//
// The package uses only what packages ringcore and typed offer to every author. A turn calls the function on a goroutine
// of its own, and waits for that.
package workflow
