// Package host runs the vnodes of one node. Its [Manager] hands them requests, moves
// their records when the ring changes, keeps hints for nodes that are down, and repairs
// replicas.
//
// Each vnode runs its commands one after another; queries run beside them.
//
// The package never decides ownership, and imports neither metadata nor dataplane.
package host
