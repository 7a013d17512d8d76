package node

import (
	"context"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/backup"
	"github.com/ringcore/ringcore/internal/node/control"
	"github.com/ringcore/ringcore/internal/node/restore"
	"github.com/ringcore/ringcore/internal/node/standby"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/sealed"
	"github.com/ringcore/ringcore/internal/services/tries"
)

// operator is the node as the HTTP API has it: one part that shows the cluster, and one for each kind of action.
type operator struct {
	sealed.Mark
	*view.View
	*control.Control
	*backup.Source
	*restore.Target
	*standby.Site
	*migrations

	owner      *Node
	withdrawal withdrawal
}

var (
	_ admin.FullNode = (*operator)(nil)
	_ tries.Finisher = (*operator)(nil)
)

func newOperator(n *Node, tail *admin.LogTail) *operator {
	node := viewNode{n}
	shown := view.New(node, n.cfg.Name, &n.hub, tail)
	ctl := control.New(node, shown.Report)
	return &operator{
		View:    shown,
		Control: ctl,
		Source:  backup.NewSource(node),
		Target:  restore.NewTarget(node),
		Site:    standby.NewSite(node, ctl),

		migrations: newMigrations(n),
		owner:      n,
	}
}

// operatorShare does this node's share of what an operator has asked another node. The result is sent as JSON.
func (n *Node) operatorShare(ctx context.Context, op wire.Op, body []byte) (any, error) {
	c, err := viewOf(n.cluster())
	if err != nil {
		return nil, err
	}
	switch op {
	case wire.OpRepair:
		return nil, control.ServeRepair(ctx, c, body)
	case wire.OpObserve:
		return view.Responder(n.operator.Respond).Serve(ctx, c, body)
	}
	return n.operator.Answer(c, op, body)
}

// viewNode adapts Node to view.Node.
type viewNode struct{ *Node }

func (v viewNode) Cluster() (*view.Cluster, error) { return viewOf(v.cluster()) }

func (v viewNode) Serving() (*view.Cluster, error) { return viewOf(v.serving()) }

func viewOf(c *core, err error) (*view.Cluster, error) {
	if err != nil {
		return nil, err
	}
	return c.view.Newest(), nil
}
