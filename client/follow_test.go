package client

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// An older node would log each OpAwait as a refused operation.
func TestFollowPollsAnOlderNode(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 1, 1)
		f.setRefuse(func(_ *node, r *wire.Frame) (wire.Code, string) {
			if r.Op == wire.OpQuery {
				return wire.NotFound, "no such lot"
			}
			return wire.OK, ""
		})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var got []error
		for _, err := range f.client().Follow(ctx, "lots", Call{Key: []byte("k")}) {
			got = append(got, err)
		}
		if len(got) != 2 || !errors.Is(got[0], ErrNotFound) || !errors.Is(got[1], context.DeadlineExceeded) {
			t.Errorf("got %v, want not_found and the context's error", got)
		}
		if waits, queries := f.nodes[0].count(wire.OpAwait), f.nodes[0].count(wire.OpQuery); waits > 0 || queries < 10 || queries > 40 {
			t.Errorf("%d waits and %d queries in 10 s", waits, queries)
		}
	})
}
