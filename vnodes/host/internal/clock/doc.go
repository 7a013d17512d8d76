// Package clock is a node's hybrid logical clock, and the stamps that writes get from it.
//
// A [Clock] issues times below a durable ceiling, which a goroutine of its own raises ahead of need; Close waits for
// that. A [Stamper] turns times into stamps, by rules that depend on who takes the write.
package clock
