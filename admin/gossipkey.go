package admin

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// GossipKeys is implemented by a Node that can rotate its cluster's gossip key.
type GossipKeys interface {
	// RotateGossipKey returns when the members that are up accept only a new key.
	RotateGossipKey(ctx context.Context) error
}

// rotateRequest is the body of POST /v1/cluster/rotate-gossip-key.
type rotateRequest struct{}

func (a *api) postRotateGossipKey(w http.ResponseWriter, r *http.Request) {
	err := readJSON(w, r, &rotateRequest{})
	switch keys, ok := a.node.(GossipKeys); {
	case err != nil:
	case ok:
		err = keys.RotateGossipKey(r.Context())
	default:
		err = wire.Errorf(wire.NotSupported, "this node has no gossip key")
	}
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	writeJSON(w, http.StatusOK, committed{true})
}
