package permits

import (
	"math"
	"time"
)

// The keeper grants a group's permits evenly spaced, but they do not reach their tries that way. Over a long link they
// travel in bunches, and each then waits for a step of its partition. Tries that started on arrival would come in bursts.
//
// So they pass a jitter buffer, as the packets of a phone call do. Each try starts a fixed time after its permit was granted:
// the group's lag. A permit that takes longer starts its try at once, and raises the lag to what it has taken, first at its
// desk and then through the keeper at all others. That leaves a gap behind the late try. The lag shrinks only where the
// group leaves its rate unused, so it costs a quiet group no time.
//
// The news of a late try may itself be late, or lost. So the keeper does not rely on it. Each permit has a highest lag, and
// is *settled* once its desk has fixed the start of its try, or has given it up. Under a rate of n, the keeper grants the
// n-th permit after it only in one of two ways: it has heard that the permit is settled, and so knows its lag, or it assumes
// the highest. Either way the two tries start a second apart, so no second has more than n.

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

// recentPermit is one whose try may yet start too close to a later one.
type recentPermit struct {
	timing
	share *share
}

func (p *recentPermit) settled() bool { return !p.granted.After(p.share.settledUntil) }

// assumeLateTries precedes a permit that is granted at a time. It raises the lag for the permit that is a second's worth of
// permits before, unless that is settled.
func (l *ledger) assumeLateTries(g *group, at time.Time) {
	inSecond := math.Ceil(l.limit.PerSecond)
	distance := time.Duration(inSecond / l.limit.PerSecond * float64(time.Second))
	for ; len(g.recent) > 0; g.recent = g.recent[1:] {
		first := &g.recent[0]
		needed := first.granted.Add(first.maxLag + distance).Sub(at)
		switch {
		case first.settled(), needed <= 0:
		case float64(len(g.recent)) >= inSecond:
			g.lag = max(g.lag, min(needed, first.maxLag))
		default:
			return
		}
	}
}

// timePermit returns the timing of a permit that is granted at a time, under a limit with a rate.
func (l *ledger) timePermit(s *share, at time.Time) timing {
	g := s.group
	l.assumeLateTries(g, at)
	t := timing{granted: at, lag: g.lag, maxLag: max(l.maxLag, g.lag, exactGap(l.limit.PerSecond))}
	g.recent = append(g.recent, recentPermit{t, s})
	return t
}

// takeSettled takes which permits a desk has settled. Its report answers an update that was sent at a time.
func (s *share) takeSettled(u usage, sent time.Time) {
	s.settledUntil = s.sentUntil
	if u.Unsettled == nil {
		return
	}
	if oldest := sent.Add(-*u.Unsettled); !oldest.After(s.sentUntil) {
		s.settledUntil = oldest.Add(-time.Nanosecond)
	}
}

// settle notes that a permit raises the lag of g no further.
func (d *desk) settle(g *deskGroup, permit *timing) {
	if g.unsettled.has(permit) {
		g.unsettled.leave(permit)
		d.changed.join(g)
	}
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
	maxLag  time.Duration // the age at which it is exchanged; 0 unless the keeper has timed it
}

// timingOf returns that of the i-th permit of a grant, whose update was sent at a time.
func (g *grant) timingOf(i int, sent time.Time) timing {
	if i >= len(g.Timings) { // the limit has no rate, or the keeper is of release 7
		return timing{granted: sent}
	}
	return timing{granted: sent.Add(-g.Timings[i].Age), lag: g.Timings[i].Lag, maxLag: g.Timings[i].MaxLag}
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
