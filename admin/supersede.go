package admin

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// SupersedeRequest is the body of POST /v1/standby/supersede. It changes nothing in a cluster that is a standby, writes
// another archive, or was promoted without this one.
type SupersedeRequest struct {
	Archive string `json:"archive"` // the id of an archive that this cluster has written
	Segment uint64 `json:"segment"` // its newest
	By      string `json:"by"`      // the id of the cluster that has written that
}

// superseder is a Node whose cluster can learn that it is no longer the primary.
type superseder interface {
	Supersede(ctx context.Context, req SupersedeRequest) (StandbyView, error)
}

func (a *api) postSupersede(r *http.Request, req SupersedeRequest) (any, error) {
	node := a.can.superseder
	if node == nil {
		return nil, wire.Errorf(wire.NotSupported, "this node cannot be part of a standby")
	}
	return node.Supersede(r.Context(), req)
}

func (s *StatusView) supersededCauses() []Cause {
	if s.Standby == nil || s.Standby.Role != IsSuperseded {
		return nil
	}
	return []Cause{{Kind: "role", Severity: Unavailable, About: "a standby was promoted in place of this cluster, which takes no writes any more"}}
}
