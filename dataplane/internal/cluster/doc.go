// Package cluster has what routing and coverage share: a node's [View] of the ring, of its own vnodes and of its peers,
// and the arithmetic of quorums.
//
// It keeps no state and starts no goroutine.
package cluster
