// Package slowness tells a node whether it is much slower than its peers, and why.
//
// Once a second the node takes a [Reading] of its own process, disk and links. A [Gauge] turns the last few into a
// [Pace]. Only if that is slow in absolute terms does the [Judge] ask for the paces of some peers, and compare.
//
// The package has no goroutine, does no I/O and reads no clock. It does not decide whether a slow node is avoided:
// metadata does.
package slowness
