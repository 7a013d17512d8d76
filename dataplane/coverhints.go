package dataplane

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// hintStores asks every live node for its hint stores of a service. Those of silent nodes cannot
// be read. With one replica, the owner must then refuse the query. With several, only writes
// whose quorum counted a fallback can be missed; see RouterConfig.Counted.
func (r *Router) hintStores(ctx context.Context, service uint32) (found map[ring.Partition][]coverPart, silent []ring.NodeID) {
	until := time.Now().Add(hintsWait)
	if end, ok := ctx.Deadline(); ok && end.Before(until) {
		until = end
	}
	type list struct {
		node     ring.NodeID
		answered bool
		body     []byte
	}
	nodes := r.members()
	lists := make(chan list, len(nodes)) // buffered, so late replies do not block
	asked := 0
	for _, node := range nodes {
		if node != r.self && !r.up(node) {
			silent = append(silent, node)
			continue
		}
		asked++
		h := wire.Header{Op: wire.OpHintStores, Service: service}
		r.ask(node, h, new(wire.Call), nil, until, func(code wire.Code, _ uint64, body []byte) {
			lists <- list{node, code == wire.OK, body}
		})
	}
	found = make(map[ring.Partition][]coverPart)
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
			r.log.Warn("list of hints not understood", "peer", l.node, "err", err)
		}
		for _, s := range stores {
			p := ring.Partition(s.Partition)
			found[p] = append(found[p], coverPart{l.node, ring.NodeID(s.For)})
		}
	}
	return found, silent
}
