package feed

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// All partitions are busy with keys that the watcher does not want, so each round has two groups. A call of Next has time
// for only one.
func TestShortTimeoutsLeaveOutNoPartition(t *testing.T) {
	const (
		partitions = 2 * groupWidth
		latency    = 100 * time.Millisecond
	)
	synctest.Test(t, func(t *testing.T) {
		answered := map[ring.Partition]bool{}
		send := func(ctx context.Context, calls []wire.Call, each func(int, []byte, error)) {
			inTime := system.Sleep(ctx, latency)
			for i, call := range calls {
				if !inTime {
					each(i, nil, ctx.Err())
					continue
				}
				query, err := codec.ParseFeedQuery(call.Body)
				answered[ring.Locate(ring.HashKey(call.Bucket, call.Key), partitions)] = true
				each(i, codec.AppendFeedPage(nil, &codec.FeedPage{ID: 1, Next: query.From + 2}), err)
			}
		}
		w := &Watcher{hub: new(Pool).join(Cluster{Queries: send}, "b", nil, partitions), at: make([]cursor, partitions)}
		if err := w.resume(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.identity = w.hub.identity
		clear(answered)

		for range 100 {
			ctx, cancel := context.WithTimeout(t.Context(), latency*3/2)
			change, err := w.Next(ctx)
			cancel()
			if err == nil {
				t.Fatalf("got %+v, which nobody wrote", change)
			}
		}
		if len(answered) != partitions {
			t.Errorf("%d of %d partitions were read", len(answered), partitions)
		}
	})
}
