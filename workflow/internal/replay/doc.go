// Package replay calls a workflow's function against its journal.
//
// Begin with replay.go: [Replay.Take] returns a recorded step or begins a new one, and [Replay.Await] ends the call at
// a step without an outcome. The matcher holds a run whose code does not fit its journal, the [Judge] decides a First,
// and the [Checker] looks for nondeterminism in tests.
//
// [Replay.Execute] calls the function on a goroutine of its own, and waits for it. A resident function keeps that
// goroutine between turns, and the host owns it meanwhile: see resident.go. The package knows nothing of
// schedules, or of how a retry is planned.
package replay
