// Package contain runs the handlers of services so that one that hangs, or ends the process, costs only its own call.
//
// A [Pool] belongs to a node. It runs each [Call] on a [Runner], a coroutine: the caller hands its thread over and gets
// it back, which involves no scheduler and costs far less than waking a goroutine.
//
// # Handlers that hang
//
// Go cannot stop a goroutine, but the caller can go on without it. The pool's watchdog (watch.go) reports a call that
// has run for seconds, and abandons one that has run for the limit, or has outlasted its context. The caller then gets a
// [Failure]. The handler's goroutine stays behind, and ends at its next [Runner.Enter], which guards all that it
// shares with the node. A task may rightly run for hours: longtasks.go says when one is reported.
//
// # Handlers that end the process
//
// Each runner notes its call in a mapped file (notes.go), which outlives the process, and the runtime copies its report
// of a crash to another (crash.go). From these the next start learns which calls were running at the death, and which
// one has caused it. Nodes tell each other of such deaths, and deaths.go decides which calls may not run again.
//
// The pool owns the watchdog and the runners, and has none of them while no handler runs. Close waits for all but the
// abandoned ones.
package contain
