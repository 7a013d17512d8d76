// Package dataplane carries requests from clients and between nodes: connections, gossip, liveness,
// routing, quorums and coverage.
//
//   - A [Server] accepts connections on the node port. By their type, it passes a [Request]
//     to a [Handler], a bulk [Stream] to a [StreamHandler], or the connection to raft.
//   - [Peers] keeps one multiplexed connection to each other node, dialled on demand, and
//     opens Streams for bulk data.
//   - [Gossip] learns which nodes are probably alive, their addresses and their epochs.
//   - [Liveness] combines gossip with the outcomes of requests to decide which nodes are up.
//   - A [Router] coordinates commands, queries and coverage. It reaches vnodes through [Local].
//
// A Server owns the goroutines of accepted connections. Peers owns two per dialled connection and one for
// pings and redials; Gossip owns one for its callbacks. Each Close waits for them. A request needs no
// goroutine or timer of its own, and every queue is bounded.
//
// The package never changes ownership. It validates all input, including lengths and the peer's hello.
package dataplane
