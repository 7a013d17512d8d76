package admin

import (
	"context"
	"net/http"
	"strconv"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// restoreFunc is the type of Backups.Restore.
type restoreFunc func(ctx context.Context, service string, partition, of int, next func() (wire.Item, error)) (Restored, error)

// missingRestorer is a Node that can restore only the keys that do not exist.
type missingRestorer interface {
	RestoreMissing(ctx context.Context, service string, partition, of int, next func() (wire.Item, error)) (Restored, error)
}

// restorer returns what stores the records of r.
func (a *api) restorer(r *http.Request) (restoreFunc, error) {
	if !r.URL.Query().Has("missing") {
		return a.node.Restore, nil
	}
	missing, err := strconv.ParseBool(r.URL.Query().Get("missing"))
	node := a.can.missingRestorer
	switch {
	case err != nil:
		return nil, wire.Errorf(wire.BadRequest, "?missing= is true or false")
	case !missing:
		return a.node.Restore, nil
	case node == nil:
		return nil, wire.Errorf(wire.NotSupported, "this node cannot restore only the missing keys")
	}
	return node.RestoreMissing, nil
}
