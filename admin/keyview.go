package admin

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/keyview"
)

// keyViewer is a ServiceOperator that can show what a key stores.
type keyViewer interface {
	ViewKey(ctx context.Context, service, bucket, key string, from keyview.Position) (keyview.StoredKey, error)
}

func (a *api) getState(r *http.Request) (any, error) {
	node := a.can.keyViewer
	if node == nil {
		return nil, errNoOperator
	}
	params := r.URL.Query()
	if params.Get("key") == "" {
		return nil, wire.Errorf(wire.BadRequest, "no key is named: add ?key=K")
	}
	from, err := keyview.ParseCursor(params.Get("cursor"))
	if err != nil {
		return nil, err
	}
	return node.ViewKey(r.Context(), r.PathValue("service"), params.Get("bucket"), params.Get("key"), from)
}
