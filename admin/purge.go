package admin

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// purger is a ServiceOperator that can erase a key.
type purger interface {
	Purge(ctx context.Context, service, bucket, key string) error
}

// purged is the answer to a purge.
type purged struct {
	Key string `json:"key"`
}

func (a *api) deleteState(r *http.Request) (any, error) {
	node := a.can.purger
	if node == nil {
		return nil, errNoOperator
	}
	params := r.URL.Query()
	if params.Get("key") == "" {
		return nil, wire.Errorf(wire.BadRequest, "no key is named: add ?key=K")
	}
	return purged{params.Get("key")}, node.Purge(r.Context(), r.PathValue("service"), params.Get("bucket"), params.Get("key"))
}
