// Package fakenode is an admin.Node without a cluster, for tests of the HTTP API and of the command line.
//
// A [Node] shows the [State] that a test gives it, and notes the [Requests] that reach it. It keeps buckets and a plan,
// and refuses a few requests as a real node would. Users and observers are tested on real nodes.
package fakenode
