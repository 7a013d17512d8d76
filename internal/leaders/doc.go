// Package leaders says in which order the replicas of a partition are preferred as its leader.
//
// Without leader zones that is the order of the slots. With them, nodes and clients read the same [Setting] from the
// members' entries in the metadata, and compute the same [Order] from it. No safety depends on an Order: replicas that
// disagree about it only hand over once more. The package does no I/O, and starts no goroutine.
package leaders
