package view

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// askOthers sends op to all other live members, and returns the replies that arrive within a
// second.
func askOthers[T any](ctx context.Context, c *Cluster, op wire.Op, body ...byte) map[ring.NodeID]T {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	answers := make(map[ring.NodeID]T)
	for _, node := range c.others() {
		if !c.Live.Up(node) {
			continue
		}
		asked.Go(func() {
			f, err := c.Peers.Call(ctx, node, wire.Header{Op: op}, body)
			var answer T
			if err == nil && json.Unmarshal(f.Body, &answer) == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[node] = answer
			}
		})
	}
	asked.Wait()
	return answers
}

// Answer is the other end of askOthers: it returns this node's share of a view, to be sent
// as JSON. It may read files.
func (v *View) Answer(ctx context.Context, op wire.Op, body []byte) (any, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return nil, err
	}
	switch op {
	case wire.OpProgress:
		return c.Vnodes.Progress(), nil
	case wire.OpStatus:
		return v.ownStatus(c), nil
	case wire.OpSizes:
		return c.Vnodes.Sizes(), nil
	case wire.OpLoad:
		return c.ownLoad(string(body) == askVnodes), nil
	case wire.OpRepairs:
		return c.Vnodes.Repairs(), nil
	case wire.OpRepair:
		return nil, c.beginRepair(body)
	case wire.OpObserve:
		return v.answerQuestion(ctx, c, body)
	case wire.OpCopies:
		var ask copiesRequest
		if err := json.Unmarshal(body, &ask); err != nil {
			return nil, wire.Errorf(wire.BadRequest, "%v", err)
		}
		return c.ownCopies(&ask), nil
	}
	return nil, wire.Errorf(wire.NotSupported, "operation %d asks for no view", op)
}
