package view

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Export reads what the keys of a partition hold. The node does it, and not who asks: a client
// of another version need not know how records are stored.
func (v *View) Export(ctx context.Context, partition int, bucket string, emit func(line []byte) error) error {
	begun := time.Now()
	return v.Fold(ctx, codec.Service, partition, nil, func([]byte) error { return nil }, func(it *wire.Item) error {
		line, ok, err := codec.LineOf(it, begun)
		if err != nil {
			return err
		}
		if !ok || bucket != "" && string(line.Bucket) != bucket {
			return emit(nil)
		}
		b, err := line.Encode()
		if err != nil {
			return err
		}
		return emit(b)
	})
}
