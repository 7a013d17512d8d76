package admin

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// StoredWorkView is the answer to GET /v1/capabilities/stored.
type StoredWorkView struct {
	Counts map[string]int64 `json:"counts"` // by capability: the workflow runs and deferred calls that a release without it cannot handle
}

// storedWorkCounter is a Node that can count the work that prevents a rollback.
type storedWorkCounter interface {
	StoredWork(ctx context.Context) (StoredWorkView, error)
}

func (a *api) getStoredWork(r *http.Request) (any, error) {
	node := a.can.storedWorkCounter
	if node == nil {
		return nil, wire.Errorf(wire.NotSupported, "this node cannot count stored runs and calls")
	}
	return node.StoredWork(r.Context())
}
