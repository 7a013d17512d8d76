package serve

import (
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
)

func inner(n *ringcore.Node) *node.Node { return (*node.Handle)(n).Node() }

// windDown calls drain and stops the program's server, in the order of ringcore.Node.Shutdown.
func (p *ownParts) windDown(running base.RunningNode, drain func()) {
	n, ok := running.(*ringcore.Node)
	if !ok {
		drain()
		return
	}
	last := inner(n).WindDown(context.Background(), p.servers, drain)
	p.cancel() // Run learns of the stop before its subscriptions end
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	if err := last.Finish(ctx); err != nil {
		p.log.Warn("requests cut off", "err", err)
	}
}
