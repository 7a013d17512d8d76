package view

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// askOthers sends op to all other live members, and returns the replies that arrive within a
// second.
func askOthers[T any](ctx context.Context, c *Cluster, op wire.Op, body ...byte) map[ring.NodeID]T {
	live := slices.DeleteFunc(c.others(), func(id ring.NodeID) bool { return !c.Live.Up(id) })
	return askEach(ctx, time.Second, live, func(ctx context.Context, id ring.NodeID) (answer T, err error) {
		f, err := c.Peers.Call(ctx, id, wire.Header{Op: op}, body)
		if err == nil {
			err = json.Unmarshal(f.Body, &answer)
		}
		return answer, err
	})
}

// askEach calls ask for all of whom at once, and returns the answers of the calls that succeed.
func askEach[K comparable, T any](ctx context.Context, timeout time.Duration, whom []K, ask func(context.Context, K) (T, error)) map[K]T {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	answers := make(map[K]T)
	for _, who := range whom {
		asked.Go(func() {
			if answer, err := ask(ctx, who); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[who] = answer
			}
		})
	}
	asked.Wait()
	return answers
}

// unanswered names the live members that answers lacks, sorted.
func unanswered[T any](c *Cluster, answers map[ring.NodeID]T) (names []string) {
	for _, id := range c.others() {
		if _, said := answers[id]; !said && c.Live.Up(id) {
			names = append(names, c.name(id))
		}
	}
	slices.Sort(names)
	return names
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
