package rounds

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
)

// maxClockWait is how far a cluster's clock may be behind the rounds that it takes.
const maxClockWait = 3 * time.Second

// AwaitClock waits until a cluster's clock, which shows now, has passed the Fixed of a round. Until then its writes
// could lose to the round's records.
func AwaitClock(ctx context.Context, now, fixed time.Time) error {
	ahead := fixed.Sub(now)
	if ahead > maxClockWait {
		return wire.Errorf(wire.Refused, "the archive ends %s ahead of this cluster's clock, so new writes would lie behind old ones: set the clocks, or wait",
			ahead.Round(time.Millisecond))
	}
	if ahead > 0 && !system.Sleep(ctx, ahead) {
		return ctx.Err()
	}
	return nil
}
