package view

import (
	"context"
	"encoding/json"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/keyview"
)

// ViewKey reads the state of a service's key, and its maps from a position on.
func (v *View) ViewKey(ctx context.Context, service, bucket, key string, from keyview.Position) (view keyview.StoredKey, err error) {
	c, err := v.node.Serving()
	if err != nil {
		return view, err
	}
	exact, err := c.isExact(service)
	switch {
	case err != nil:
		return view, err
	case !exact:
		return view, wire.Errorf(wire.BadRequest, "service %s is not exact, so its keys have no single state and no maps: ringcore explain shows each replica's record", service)
	case c.Capability(keyview.Capability) == 0:
		return view, wire.Errorf(wire.NotSupported, "a key is shown once all members have the capability %s: finish the upgrade", keyview.Capability)
	}
	reply, err := c.Router.Query(ctx, service, wire.Call{Bucket: bucket, Key: []byte(key), Body: from.Query()})
	if err == nil {
		err = json.Unmarshal(reply, &view)
	}
	return view, err
}
