package ringcoretest

import "time"

// mostSkipped keeps all times far from what a time.Duration can hold.
const mostSkipped = 100 * 365 * 24 * time.Hour

// Skip lets d of the cluster's time pass, and leaves out the idle part: a month takes milliseconds. Timers and retries
// run when they are due, in their order, and values expire. It needs [Simulate].
//
// While a message or a task is under way, time passes as in time.Sleep. That lasts up to a minute for each, and up
// to a second beyond d. A task that takes longer goes on running, but the time is skipped around it.
//
// What is left out counts for Tx.Now and [Cluster.Now], but not for time.Now, sleeps, timeouts and [Cluster.Limit]. So
// a client does not renew its sessions and locks in time.
func (c *Cluster) Skip(d time.Duration) {
	c.t.Helper()
	nodes := c.machines("Skip")
	if d < 0 || d > mostSkipped-time.Until(c.Now()) {
		c.t.Fatalf("Skip(%v): a test can skip only forward, and 100 years in all; SkewClock sets clocks back", d)
	}
	nodes.Skip(d)
}

// Now returns the time that Tx.Now shows while the clocks are right: time.Now, plus what Skip has left out.
func (c *Cluster) Now() time.Time { return c.nodes.Now() }
