// Package dataplane carries requests from clients and between nodes. It has four parts, each a package under
// dataplane/internal that documents its types' fields and methods:
//
//   - transport: a [Server] accepts connections, [Peers] sends requests to other nodes, and [Liveness] tells which
//     are up.
//   - gossip: a [Gossip] learns which nodes are probably alive, their addresses and their epochs.
//   - routing: brings a command or query to the replicas of its key, and waits for its quorum.
//   - coverage: reads all partitions of a service.
//
// A [Router] joins routing and coverage to the transport. It reaches this node's vnodes through [Local].
//
// The data plane never changes ownership.
package dataplane
