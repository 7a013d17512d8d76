package coverage

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// hintsWait is the timeout for listing a node's hint stores. It exceeds the time to detect a hung node.
const hintsWait = time.Second

// hintStores asks every live node for its hint stores of a service. Those of silent nodes cannot
// be read. With one replica, the owner must then refuse the query. With several, only writes
// whose quorum counted a fallback can be missed; see Config.Counted.
func (c *Coverage) hintStores(ctx context.Context, service uint32) (found map[ring.Partition][]origin, silent []ring.NodeID) {
	until := time.Now().Add(hintsWait)
	if end, ok := ctx.Deadline(); ok && end.Before(until) {
		until = end
	}
	type list struct {
		node     ring.NodeID
		answered bool
		body     []byte
	}
	nodes := c.Members()
	lists := make(chan list, len(nodes)) // buffered, so late replies do not block
	asked := 0
	for _, node := range nodes {
		if !c.Reachable(node) {
			silent = append(silent, node)
			continue
		}
		asked++
		h := wire.Header{Op: wire.OpHintStores, Service: service}
		c.Ask(node, h, new(wire.Call), nil, until, func(code wire.Code, _ uint64, body []byte) {
			lists <- list{node, code == wire.OK, body}
		})
	}
	found = make(map[ring.Partition][]origin)
	for ; asked > 0; asked-- {
		var l list
		select {
		case l = <-lists: // each comes by its deadline
		case <-ctx.Done():
			return found, silent
		}
		if !l.answered {
			silent = append(silent, l.node)
			continue
		}
		stores, err := wire.ParseHintStores(l.body)
		if err != nil {
			c.Log.Warn("list of hints not understood", "peer", l.node, "err", err)
		}
		for _, s := range stores {
			p := ring.Partition(s.Partition)
			found[p] = append(found[p], origin{l.node, ring.NodeID(s.For)})
		}
	}
	return found, silent
}
