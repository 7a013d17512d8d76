package transfer

import (
	"context"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
)

// Keep lets the stream outlast its context, for Reuse. It reports false if that has already ended.
func (p *Pipe) Keep() bool { return p.unwatch() }

// Reuse is Dial on a stream that was kept, for the same operation.
func (p *Pipe) Reuse(ctx context.Context, e *env.Env, partition ring.Partition, gen ring.Gen) {
	p.unwatch = context.AfterFunc(ctx, func() { _ = p.st.Close() })
	p.head.Partition = uint16(partition)
	p.head.Gen = uint64(gen)
	p.head.Epoch = e.Epoch()
}
