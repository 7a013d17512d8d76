// Package resize is a node's part of a change of the number of partitions.
//
// The metadata decides the phase (metadata/step_resize.go), and the host splits the slots. A [Resizer] stands between
// them: it does the work of each phase and reports it (phases.go), and replaces the node's vnodes once the switch is
// committed. The phases after the copying are one ballot. If that fails, the copies are kept for the next.
package resize
