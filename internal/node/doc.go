// Package node opens, wires and closes the parts of a node. Package ringcore is its public face.
//
// A [Node] owns the data directory (identity.go) and the listeners; start.go and stop.go have its
// life cycle. A core (core.go, built in wiring.go) is its membership of one cluster: metadata, data
// plane and vnodes, which do not import each other and are connected in adapters.go. A node that
// joins another cluster closes its core and opens a new one.
//
// Calls from this process enter in call.go, requests from the network in dispatch.go. What
// operators see is in package view, and what they do in control, backup, restore and standby;
// operator.go joins these for the HTTP API. Package resize does the node's part of a resize.
//
// The Node and the core each wait for their own goroutines when they close.
package node
