package admin

import (
	"net/http"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// DrainRequest is the body of POST /v1/node/drain and /v1/node/resume.
type DrainRequest struct {
	Node string `json:"node"` // optional; must be this node's name
}

// drained is the answer to a drain or resume request.
type drained struct {
	Draining bool   `json:"draining"`
	Node     string `json:"node"`              // node name
	Warning  string `json:"warning,omitempty"` // set if stopping the node would end a majority
}

// postDrain starts or ends this node's drain. It refuses requests that name another node.
func (a *api) postDrain(on bool) http.HandlerFunc {
	return accept(func(r *http.Request, req DrainRequest) (any, error) {
		if req.Node != "" && req.Node != a.node.Name() {
			return nil, wire.Errorf(wire.Refused, "this is node %s: ask %s itself, at its http address in /v1/members", a.node.Name(), req.Node)
		}
		a.log.Info("drain asked for", "node", a.node.Name(), "draining", on)
		if err := a.node.Drain(r.Context(), on); err != nil {
			return nil, err
		}
		return a.drained(r, a.node.Name(), on), nil
	})
}

// drained confirms a drain or its end, and names the majorities that need a draining node.
func (a *api) drained(r *http.Request, node string, on bool) drained {
	d := drained{Draining: on, Node: node}
	if on {
		s, err := a.node.Status(r.Context())
		if err != nil {
			d.Warning = "it is not known whether a stop would end a majority: " + err.Error()
		}
		for i := range s.Needed {
			if s.Needed[i].Node == node {
				d.Warning = s.Needed[i].Warning()
			}
		}
	}
	return d
}
