// Package transport connects a node to its clients and to other nodes, and tells which nodes are up.
//
//   - A [Server] accepts connections on the node port. By their type, it passes a [Request] to a [Handler], a bulk
//     [Stream] to a [StreamHandler], or the connection to raft. Each begins with a hello, which [Identity] and [Trust]
//     check.
//   - [Peers] keeps one multiplexed connection to each other node, dialled on demand, and opens Streams. To a distant
//     node it keeps a second one, the bypass, on which short requests pass long ones.
//   - [Liveness] combines gossip with the outcomes of requests.
//   - [Clocks] derives the cluster time from the replies to pings.
//
// A multiplexed connection has a reader and a writer goroutine. Peers has a monitor for deadlines, pings and redials,
// and the Server one goroutine that detects pauses of the process. Each Close waits for its own. A request needs no
// goroutine or timer, and every queue is bounded.
//
// The package knows no ring and never retries a request. It validates all input, including lengths and the hello.
package transport
