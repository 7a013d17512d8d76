package wal

import "time"

// A sync costs about the same for one entry as for a hundred. Under load the writer therefore
// waits about one sync time for more entries, which halves the number of syncs and adds at most
// half to the latency. A lone caller never waits.
const (
	delayMinEntries = 2                       // wait only if this many entries are expected meanwhile
	delayMax        = 1600 * time.Microsecond // the longest wait
	delayWindow     = 5 * time.Millisecond    // time constant of the arrival rate's average
)

// commitDelay computes that wait from moving averages. Only the writer uses it.
type commitDelay struct {
	rate  float64       // entries per second
	sync  time.Duration // duration of a write and sync
	taken time.Time     // when entries were taken last
}

// wait is how long to let entries gather.
func (g *commitDelay) wait() time.Duration {
	d := min(g.sync, delayMax)
	if g.rate*d.Seconds() < delayMinEntries {
		return 0
	}
	return d
}

// took notes that n entries were taken at now.
func (g *commitDelay) took(n int, now time.Time) {
	since := now.Sub(g.taken)
	g.taken = now
	weight := since.Seconds() / (since + delayWindow).Seconds()
	g.rate += weight * (float64(n)/max(since.Seconds(), 1e-6) - g.rate)
}

// synced notes that a write and sync have taken d.
func (g *commitDelay) synced(d time.Duration) { g.sync += (d - g.sync) / 8 }
