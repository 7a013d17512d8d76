package admin

import "net/http"

// ServiceView is one entry of the answer to GET /v1/services.
type ServiceView struct {
	Name     string   `json:"name"`
	Replicas int      `json:"replicas"`              // during a change, the new count
	Follows  bool     `json:"follows_cluster"`       // it has as many replicas as the cluster
	Waiting  []string `json:"waiting_for,omitempty"` // members that have not finished a change of its replicas or buckets
}

func (a *api) getServices(w http.ResponseWriter, r *http.Request) {
	list, err := a.node.Services(r.Context())
	writeResult(w, r, orEmpty(list), err)
}
