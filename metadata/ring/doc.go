// Package ring is the ownership map as an immutable value, with the functions that read, plan and change
// it. All functions are pure and safe for concurrent use.
//
//   - A [Hash] is a key's 160-bit position. [Locate] finds its [Partition], one of Q equal parts.
//   - A [Ring] has an [Assignment] per partition: an ordered list of replicas on distinct
//     nodes. A position in the list is a slot, and slot 0 is the owner.
//   - [Preferences] are the nodes that serve a key now: live primaries, then fallbacks.
//   - [Claim] computes a target placement.
//   - A [Step] is the smallest change of one list. [NextStep] finds the next one towards the
//     target, and [Ring.Begin], [Ring.Commit] and [Ring.Abort] apply it.
//   - [Diff], [Share] and [Warnings] describe a target to an operator; [Figure] draws the ring.
//
// A change returns a new Ring that shares the unchanged parts. A Ring knows nothing about addresses,
// liveness or membership.
package ring
