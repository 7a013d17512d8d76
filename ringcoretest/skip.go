package ringcoretest

import "time"

// mostSkipped keeps all times far from what a time.Duration can hold.
const mostSkipped = 100 * 365 * 24 * time.Hour

// Skip fast-forwards the cluster's time by d. It jumps over idle periods, so a month takes a fraction of a second.
// Timers and retries run in order at their due times, and values expire. It needs [Simulate].
//
// While a message, a task or the filling of an index is in progress, Skip does not jump, and time passes as in
// time.Sleep. It waits up to a minute for each, and may overshoot d by up to a second. If a task takes longer, Skip
// jumps ahead while the task keeps running. After [Cluster.RestartWith] it waits in the same way until all nodes know
// the new capabilities.
//
// Skipped time advances Tx.Now and [Cluster.Now], but not time.Now, sleeps, timeouts or [Cluster.Limit]. So a
// client's sessions and locks may expire, because it does not renew them in time.
func (c *Cluster) Skip(d time.Duration) {
	c.t.Helper()
	nodes := c.machines("Skip")
	if d < 0 || d > mostSkipped-time.Until(c.Now()) {
		c.t.Fatalf("Skip(%v): a test can skip only forward, and 100 years in all; SkewClock sets clocks back", d)
	}
	nodes.Skip(d)
}

// Now returns the time that Tx.Now reports if no clock is skewed: time.Now, plus the time that Skip has jumped
// over.
func (c *Cluster) Now() time.Time { return c.nodes.Now() }
