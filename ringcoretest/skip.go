package ringcoretest

import "time"

// mostSkipped keeps all times far from what a time.Duration can hold.
const mostSkipped = 100 * 365 * 24 * time.Hour

// Skip fast-forwards the cluster's time by d. It jumps over idle periods, so a month takes a fraction of a second.
// Timers and retries run in order at their due times, and values expire. It needs [Simulate].
//
// Skip jumps only while the cluster is idle. While a message is being delivered, a task is running or an index is being
// built, it lets virtual time pass normally, as time.Sleep does. It waits in this way for up to a minute for each piece
// of work. If a task takes longer, Skip jumps ahead while the task keeps running. After [Cluster.RestartWith], Skip
// also waits until all nodes know the restarted node's capabilities. In total, the time may advance by up to a second
// more than d.
//
// A jump advances the cluster's clock, which Tx.Now and [Cluster.Now] report. It does not advance time.Now, and does
// not count towards sleeps, timeouts or [Cluster.Limit]. So a lease that a client renews periodically, such as a lock,
// may expire during Skip: the expiry follows the cluster's clock, while the client's timer does not.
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
