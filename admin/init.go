package admin

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// InitView is the answer to POST /v1/cluster/init.
type InitView struct {
	ClusterID string `json:"cluster_id"`
	Created   bool   `json:"created"` // false if the cluster existed before this request
}

// founder is a Node that can create the cluster that it waits for.
type founder interface {
	InitCluster(ctx context.Context) (InitView, error)
}

func (a *api) postInit(w http.ResponseWriter, r *http.Request) {
	if r.ContentLength == 0 {
		answer(a.initCluster)(w, r)
		return
	}
	accept(func(r *http.Request, _ struct{}) (any, error) { return a.initCluster(r) })(w, r)
}

func (a *api) initCluster(r *http.Request) (any, error) {
	node := a.can.founder
	if node == nil {
		return nil, wire.Errorf(wire.NotSupported, "this node cannot create a cluster")
	}
	return node.InitCluster(r.Context())
}
