// Package clustertime holds a node's copy of the two times of its cluster.
//
// The cluster's time is for people and services: timers, expiry, the moments of an archive. It follows the wall clocks,
// also when those are set back. The stamps' time orders writes, so it never goes back. The two are equal until the
// clocks are set back, or records arrive that were written under clocks that were ahead. From then on the stamps have
// a lead, which shrinks by an eighth of the time that passes:
//
//	time │         ____──────  stamps
//	     │    ╱‾‾‾‾     ╱
//	     │  ╱ │      ╱         cluster
//	     │╱   │   ╱
//	     │    │╱
//	     └────┴───────────┴────
//	         step        meet
//
// One number describes the lead, the time at which the two meet again. Nodes agree on it by taking the highest.
// After a restart of all nodes, a [Floor] says which lead the stamps may need.
//
// The package has no goroutine and does no I/O. What the time is, the transport finds out.
package clustertime
