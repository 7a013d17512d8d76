package rounds

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// maxClockWait is how far a cluster's clock may be behind the rounds that it takes.
const maxClockWait = 3 * time.Second

// UpgradeForStamps is what to do with a cluster that cannot take records which are stamped ahead of its time.
const UpgradeForStamps = "upgrade the members that ringcore cluster capabilities shows without " + clustertime.Capability +
	", or end its --hold; if it is the nodes' clocks that are wrong, set those"

// Overtakes reports whether a cluster moves its stamps ahead when it imports a round with that time of stamps. now and
// stamps are as in AwaitClock.
func Overtakes(now, stamps, round time.Time) bool {
	return !stamps.IsZero() && round.Sub(now) > clustertime.ImportPatience
}

// AwaitClock waits until a cluster's stamps have passed those of a round. Until then its writes could lose to the
// round's records. now is the cluster's time, and stamps that of its stamps; zero if they cannot be moved ahead.
func AwaitClock(ctx context.Context, now, stamps, round time.Time) error {
	ahead := round.Sub(now)
	if !stamps.IsZero() {
		ahead = round.Sub(stamps)
	}
	wait := ahead + ahead/7 // stamps that have a lead run slow
	if ahead > maxClockWait {
		hint := UpgradeForStamps
		if ahead <= clustertime.ImportPatience {
			hint = "try again in " + (wait + time.Second).Truncate(time.Second).String()
		}
		return wire.Errorf(wire.Refused, "the archive ends %s ahead of this cluster's clock, so new writes would lie behind old ones: %s",
			ahead.Round(time.Millisecond), hint)
	}
	if ahead > 0 && !system.Sleep(ctx, wait) {
		return ctx.Err()
	}
	return nil
}
