package archive

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// A round holds transactions and messages for a dozen round trips. So that this stays a small share of the time, the
// rounds of a cluster whose nodes are far apart come less often than Archiver.Every says.
const (
	spacingFactor  = 6  // times what a round takes to fix its state, of which it holds about two thirds
	spacingTrips   = 96 // at most: a round that is slow for another reason than distance delays no other
	longestSpacing = Heartbeat
)

// spacing is the least time from the beginning of r to that of the next round.
func (r *Round) spacing() time.Duration {
	return min(spacingFactor*r.Fixed.Sub(r.Begun), r.widestSpacing())
}

func (r *Round) widestSpacing() time.Duration { return min(spacingTrips*r.RoundTrip, longestSpacing) }

// longestInterval is how much later than r the next round may fix its state, if nothing fails. gapSlack covers the
// fractions of a second.
func (r *Round) longestInterval(every time.Duration) time.Duration {
	hold := roundtrip.Hold * r.RoundTrip
	return max(every, r.widestSpacing()) + hold.Truncate(time.Second)
}

// heartbeat is how long after the last segment r is stored even if it is empty. The next round would reach a standby
// too late.
func (r *Round) heartbeat() time.Duration { return Heartbeat - (2 * r.spacing()).Truncate(time.Second) }

// awaitSpacing waits until the next round is due. A demoted cluster waits for its last round, and gets it at once.
func (w *writer) awaitSpacing(ctx context.Context) {
	for time.Until(w.nextRound) > DefaultEvery {
		c, err := w.Source.Cluster(ctx)
		if err == nil && c.Demoted {
			return
		}
		if !system.Sleep(ctx, DefaultEvery) {
			return
		}
	}
	if left := time.Until(w.nextRound); left > 0 {
		system.Sleep(ctx, left)
	}
}
