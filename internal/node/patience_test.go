package node

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// farNetwork takes a round trip to connect.
type farNetwork struct {
	network.Network
	trip time.Duration
}

func (n farNetwork) Dial(ctx context.Context, _ string) (net.Conn, error) {
	system.Sleep(ctx, n.trip)
	return nil, ctx.Err()
}

func TestPatienceFollowsTheTimeToConnect(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for trip, want := range map[time.Duration]time.Duration{
			time.Millisecond: time.Second, 300 * time.Millisecond: 2400 * time.Millisecond, time.Hour: time.Second,
		} {
			began, who := time.Now(), dataplane.Identity{Network: farNetwork{trip: trip}}
			ctx, limit := withPatience(t.Context(), &who, time.Second)
			who.Network.Dial(ctx, "seed")
			<-ctx.Done()
			limit.stop()
			if got := time.Since(began); got != want {
				t.Errorf("at a round trip of %v it ends after %v, want %v", trip, got, want)
			}
		}
	})
}
