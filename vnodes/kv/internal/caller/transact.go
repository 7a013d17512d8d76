package caller

import (
	"cmp"
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kvcall"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/txn"
)

// Transact runs parts atomically and returns the replies of each; kv.ErrUnmet if a watched key has changed.
func (k *Caller) Transact(ctx context.Context, parts []codec.Part, o kvcall.Options) ([][]codec.Reply, error) {
	if len(parts) == 1 {
		o.R = wire.QuorumMajority // the leader, even if the bucket's default is to read any replica
		replies, err := k.Run(ctx, parts[0], o)
		return [][]codec.Reply{replies}, err
	}
	ctx, cancel := kvcall.Bound(ctx, o.Timeout, DefaultTimeout)
	defer cancel()
	return k.Coordinator(o).Run(ctx, parts)
}

// Coordinator returns one for transactions whose writes wait for the quorums of o.
func (k *Caller) Coordinator(o kvcall.Options) *txn.Coordinator {
	c := &txn.Coordinator{
		Ring: k.Cluster.Ring,
		Commands: func(ctx context.Context, calls []wire.Call, each func(int, []byte, error)) {
			for i := range calls {
				calls[i].Quorum, calls[i].Primary = cmp.Or(calls[i].Quorum, o.W), cmp.Or(calls[i].Primary, o.PW)
			}
			k.Cluster.Commands(ctx, codec.Service, calls, each)
		},
		Queries: func(ctx context.Context, calls []wire.Call, each func(int, []byte, error)) {
			k.Cluster.Queries(ctx, codec.Service, calls, each)
		},
		Go: func(f func()) { f() },
	}
	if node, ok := k.Cluster.(interface{ Go(func()) }); ok {
		c.Go = node.Go
	}
	return c
}
