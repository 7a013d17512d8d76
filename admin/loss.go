package admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// lossAccepter is a node that lets an operator give up lost records.
type lossAccepter interface {
	Losses(ctx context.Context) (LossesView, error)
	AcceptLoss(ctx context.Context, req AcceptLossRequest) (LossesView, error)
}

// LossesView is the answer to GET /v1/cluster/losses, and to POST /v1/cluster/accept-loss.
type LossesView struct {
	ID     string     `json:"id"` // identifies these losses; any other loss, and a restart of one of their nodes, changes it
	Losses []LossView `json:"losses"`
}

// LossView lists the partitions of a service in which the same replicas have lost their records. The others are too few to
// be sure of all acknowledged writes, so the partitions wait for those records, or for an operator to accept their loss.
type LossView struct {
	Service    string   `json:"service"`
	Partitions []int    `json:"partitions"`
	Lost       []string `json:"lost"` // the nodes whose records are damaged, missing or old
	Kept       []string `json:"kept"` // the nodes that have theirs; the writes that these have missed may be gone
}

// AcceptLossRequest is the body of POST /v1/cluster/accept-loss.
type AcceptLossRequest struct {
	ID string `json:"id"` // from GET /v1/cluster/losses
}

var errNoLosses = wire.Errorf(wire.NotSupported, "this node cannot list or accept losses")

func (a *api) getLosses(r *http.Request) (any, error) {
	if a.can.lossAccepter == nil {
		return nil, errNoLosses
	}
	return a.can.lossAccepter.Losses(r.Context())
}

func (a *api) postAcceptLoss(r *http.Request, req AcceptLossRequest) (any, error) {
	if req.ID == "" {
		return nil, wire.Errorf(wire.BadRequest, "no loss is named: pass the id that GET /v1/cluster/losses shows")
	}
	if a.can.lossAccepter == nil {
		return nil, errNoLosses
	}
	return a.can.lossAccepter.AcceptLoss(r.Context(), req)
}

// waitForLosses adds what to do about partitions of which too many replicas have lost their records.
func (s *StatusView) waitForLosses() {
	var nodes []string
	partitions := make(map[int]bool)
	for _, x := range s.Losses {
		nodes = append(nodes, x.Lost...)
		for _, p := range x.Partitions {
			partitions[p] = true
		}
	}
	if len(nodes) == 0 {
		return
	}
	slices.Sort(nodes)
	names := strings.Join(slices.Compact(nodes), ", ")
	s.Waiting = append(s.Waiting, WaitView{
		For:   nodes[0],
		About: fmt.Sprintf("records are damaged, missing or old on %s, and the other replicas of %s may lack acknowledged writes", names, counted(len(partitions), "partition")),
		Help: "if a volume is not mounted or files were moved on " + names + ", stop that node, put them back and start it; " +
			"otherwise those records are lost, so review the loss and go on without them: ringcore cluster accept-loss",
	})
}

func (s *StatusView) awaitsAcceptance(service string, p int) bool {
	return slices.ContainsFunc(s.Losses, func(x LossView) bool { return x.Service == service && slices.Contains(x.Partitions, p) })
}
