package client

import (
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The client's waits for nodes follow its measured round trips, and the progress of bytes.

// timeout returns the time allowed to a request that names none.
func (c *Client) timeout() time.Duration {
	if c.ownTimeout {
		return c.cfg.Timeout
	}
	return c.trips.Wait(c.cfg.Timeout, roundtrip.Request)
}

// attemptTimeout is how long one node may take over r from now. If r may run twice, time is kept for other nodes, unless
// they would only send the same bytes again: those of a long value, or those to and from a leader that may be far away.
// Nor is time kept if they would run a slow handler again. A node that hangs is found by its silence in any case.
func (c *Client) attemptTimeout(v *view, r *request, now time.Time) time.Duration {
	left := r.deadline.Sub(now)
	crossesRegions := c.trips.Farthest() >= farTrip && v.mayNeedLeader(r)
	if !r.safe || c.awaitsHandler(r, left) || len(r.call.Body) >= longBytes || crossesRegions {
		return left
	}
	return min(left, max(left/3, c.trips.Wait(attemptLeast, roundtrip.Stream)))
}

// postpone moves the times of a call that is due, if another node could not answer it sooner. That is so while a long
// reply arrives, which is the call's own or comes before it, and until a majority can have answered. l.mu is held.
func (l *link) postpone(c *call, now time.Duration) {
	until := time.Duration(l.movingUntil.Load())
	if hedged := c.due < c.limit; hedged && !c.health.wanted {
		until = max(until, c.sent+l.client.trips.WaitMajority(hedgeAfter, hedgeTrips))
	}
	if until > now {
		c.limit = max(c.limit, min(until, c.last))
		c.due = min(until, c.limit)
	}
}

// wait returns the time of so many round trips to p, and at least floor.
func (p *peer) wait(floor time.Duration, trips int) time.Duration {
	return p.client.trips.WaitFor(p.id, floor, trips)
}

// noteConnect takes a TCP connect as the first sample of a node's round trip.
func (c *Client) noteConnect(node ring.NodeID, took time.Duration) {
	if node != "" && c.trips.To(node) == 0 {
		c.trips.Note(node, took)
	}
}

// noteDistance takes a ping as a sample. One that may have queued only shortens the waits.
func (l *link) noteDistance(took time.Duration) {
	queued := l != l.peer.short.link.Load() || len(l.slots) >= leadMost
	if trips := &l.client.trips; !queued || took < trips.To(l.peer.id) {
		trips.Note(l.peer.id, took)
	}
}

// noteProgress records that a long reply is arriving on l.
func (l *link) noteProgress() {
	l.movingUntil.Store(int64(time.Since(l.client.born) + l.peer.wait(pingAfter, roundtrip.Call)))
}
