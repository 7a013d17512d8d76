package view

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Export emits a partition's keys and values. The node decodes them, so that clients need not know
// the storage format.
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
