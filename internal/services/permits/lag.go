package permits

import "time"

// The keeper grants a group's permits evenly spaced, but they do not reach their tries that way. Over a long link they
// travel in bunches, and each then waits for a step of its partition. Tries that started on arrival would come in bursts.
//
// So they pass a jitter buffer, as the packets of a phone call do. Each try starts a fixed time after its permit was granted:
// the group's lag. A permit that takes longer starts its try at once, and raises the lag to what it has taken, first at its
// desk and then through the keeper at all others. That leaves a gap behind the late try, and never a burst. The lag shrinks
// only where the group leaves its rate unused, so it costs a quiet group no time.

// maxLag is the age at which a permit is exchanged for a new one, if the next is due by then. Else one stalled partition
// would delay the whole group.
const maxLag = time.Second

// shrinkLag precedes a permit that is granted at a time.
func (l *ledger) shrinkLag(g *group, at time.Time) {
	// Half of the rate's reserve goes to the lag, so that it also shrinks while the group is busy.
	needed := (l.gap() + exactGap(l.limit.PerSecond)) / 2
	g.lag = max(g.lag-max(at.Sub(g.lastPermit)-needed, 0), 0)
	g.lastPermit = at
}

// takeLag takes the lag that a desk has needed.
func (g *group) takeLag(lag time.Duration, now time.Time) {
	g.lag = max(g.lag, lag)
	if lag > 0 && g.lastPermit.IsZero() { // it is from an earlier term
		g.lastPermit = now
	}
}

// raiseLag has the tries of g start no sooner than lag after their permits were granted.
func (d *desk) raiseLag(g *deskGroup, lag time.Duration) {
	if lag > g.lag {
		g.lag = lag
		g.raisedLag = lag
		d.changed.join(g)
	}
}

// timing says when a permit may start its try.
type timing struct {
	granted time.Time
	lag     time.Duration // of its group at that time
}

// timingOf returns that of the i-th permit of a grant, whose update was sent at a time.
func (g *grant) timingOf(i int, sent time.Time) timing {
	if i >= len(g.Timings) { // the limit has no rate, or the keeper is of release 7
		return timing{granted: sent}
	}
	return timing{granted: sent.Add(-g.Timings[i].Age), lag: g.Timings[i].Lag}
}

// termClock tells a desk when an update was sent. The time of its arrival would carry the link's jitter into the starts of
// the tries. So each update has the age of its term, and the one that has travelled fastest dates the term's beginning.
type termClock struct{ began, read time.Time }

// clockDrift is how many times slower than time itself two clocks drift apart, at least.
const clockDrift = 1000

func (c *termClock) sent(u *update, now time.Time) time.Time {
	if u.TermAge == 0 {
		return now
	}
	known := c.began.Add(now.Sub(c.read) / clockDrift)
	c.began = now.Add(-u.TermAge)
	if !c.read.IsZero() && known.Before(c.began) {
		c.began = known
	}
	c.read = now
	return c.began.Add(u.TermAge - u.Travel)
}
