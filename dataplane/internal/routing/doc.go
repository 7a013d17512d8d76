// Package routing brings a command or query to the replicas of its key, and answers when its quorum is met.
//
// A [Router] makes an operation of each request. An operation plans a round with the newest ring, and then goes one of
// three ways; after a failure it backs off and plans again.
//
//	exact bucket          to the partition's leader               exact.go
//	replica on this node  coordinates a write or a read here      write*.go, read*.go
//	no replica here       to a node that has one, or a fallback   forward.go, fallback.go
//
// Requests enter from the network in serve.go, and from this process in calls.go. Several calls of one caller run as a
// window, whose exact ones share requests (window*.go). A query that the local replica answers at once needs no
// operation (read_now.go), and neither does a subscriber's wait for a change (await.go). A resize makes
// operations wait (resize.go). An author's slow handler is not run again (slow.go).
//
// A request has no goroutine of its own: it lives in the callbacks of vnodes, peers and timers. Only fetching a ring,
// backing off, sending a batch and read repair take one, which Close waits for.
//
// The package opens no connection and never changes ownership.
package routing
