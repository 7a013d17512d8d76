// Package view implements admin.Node: what the HTTP API, the console and the command line
// show of a cluster, and the changes they ask for.
//
// A [View] reads the parts of a running node through a [Cluster], and asks the other members
// for their share of an answer (peers.go). It keeps the event log (events.go), this node's history
// and traffic, and the estimate in progress.go.
package view

import (
	"context"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// Node is what a View needs of the node's life cycle.
type Node interface {
	// Cluster returns the node's cluster, or an error while it belongs to none.
	Cluster() (*Cluster, error)
	// Serving is Cluster, but also fails while the node refuses commands.
	Serving() (*Cluster, error)
	KV() *kv.KV // nil without the key/value service
	Join(ctx context.Context, seed string, discard bool) error
	StageJoin(ctx context.Context, seed string, discard bool) error
}

// View is a node as its operators see it.
type View struct {
	node Node
	name string
	hub  *admin.Hub
	tail *admin.LogTail
}

var _ admin.Node = (*View)(nil)

// New returns the view of the node with that name, whose events go to hub and log to tail.
func New(node Node, name string, hub *admin.Hub, tail *admin.LogTail) *View {
	return &View{node: node, name: name, hub: hub, tail: tail}
}

// Name is the node's name.
func (v *View) Name() string { return v.name }

// Logs follows this node's log.
func (v *View) Logs(ctx context.Context, since uint64) ([]admin.LogEntry, <-chan admin.LogEntry) {
	return v.tail.Follow(ctx, since)
}

// Events subscribes to what happens from now on.
func (v *View) Events(ctx context.Context) <-chan admin.Event { return v.hub.Subscribe(ctx) }
