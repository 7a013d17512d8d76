package kv

import (
	"context"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// transact runs all parts or none, and returns the replies of each.
func (k *KV) transact(ctx context.Context, parts []codec.Part, o Options) ([][]codec.Reply, error) {
	if len(parts) > 1 {
		return nil, errCrossSlot
	}
	replies, err := k.run(ctx, parts[0], &o)
	return [][]codec.Reply{replies}, err
}
