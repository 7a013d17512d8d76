package admin

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// GossipKeys is implemented by a Node that can rotate its cluster's gossip key.
type GossipKeys interface {
	// RotateGossipKey returns when the members that are up accept only a new key.
	RotateGossipKey(ctx context.Context) error
}

// rotateRequest is the body of POST /v1/cluster/rotate-gossip-key.
type rotateRequest struct{}

func (a *api) postRotateGossipKey(r *http.Request, _ rotateRequest) (any, error) {
	keys, ok := a.node.(GossipKeys)
	if !ok {
		return nil, wire.Errorf(wire.NotSupported, "this node has no gossip key")
	}
	return committed{true}, keys.RotateGossipKey(r.Context())
}
