package permits

import "time"

// The keeper grants a group's permits evenly spaced, but they do not reach their tries that way. They travel in
// bunches, may wait for a lost packet, and each then waits for a command of its partition. Tries that started on
// arrival would come in bursts.
//
// So under a rate each permit has a slot: a time on the keeper's clock, at least a gap (about 1 s divided by the rate)
// after the group's previous slot. Its try starts in a short window that opens at that time, or not at all. A try that
// misses its window keeps its permit, and asks for a new slot. The rate therefore holds whatever is delayed or lost,
// and nobody has to hear of a delay in time:
//
//   - A node's desk places each slot too late on its own clock, by at most the shortest round trip between them: see
//     termClock.
//   - A window lasts for the exact gap of the rate, and catchUp longer.
//   - So the tries that start within one second have their slots within a second, a round trip, catchUp and one exact gap.
//     Ledger.gap leaves the round trip and catchUp unused in each second. That makes at most one try more than the rate.
//
// A missed slot is lost to the group. So the keeper grants permits ahead of their slots, by as much as they have recently
// taken to reach their tries: the group's lead. A wrong lead costs only throughput.

const (
	// catchUp is the allowance for late timers: a try may start this long after its slot without delaying the group's
	// later tries.
	catchUp = 20 * time.Millisecond
	// maxLead caps a group's lead: how long before its slot a permit is granted. So it also bounds how long a new
	// keeper must wait for its predecessor's slots to pass.
	maxLead = time.Second
	// leadDecay sets how fast a group's lead shrinks: by a hundredth of a gap for each slot that is given out.
	leadDecay = 100
)

// gap is the time between two slots of a group.
func (l *Ledger) gap() time.Duration { return widenedGap(l.limit.PerSecond, catchUp+l.trip) }

// distance is the least time between the starts of two tries of a group. Tries on workers leave some room, since the
// second may reach its worker faster than the first. Ledger.gap leaves more room, so late tries still catch up.
func (r Rule) distance() time.Duration {
	if r.Remote {
		return widenedGap(r.PerSecond, catchUp/2)
	}
	return exactGap(r.PerSecond)
}

// widenedGap returns the gap that leaves some time unused in each second.
func widenedGap(perSecond float64, unused time.Duration) time.Duration {
	exact := exactGap(perSecond)
	return exact + time.Duration(unused.Seconds()*float64(min(exact, time.Second)))
}

func exactGap(perSecond float64) time.Duration {
	if perSecond == 0 {
		return 0
	}
	return time.Duration(float64(time.Second) / perSecond)
}

// chooseTrip sets l.trip to the longest round trip to any node that has tasks, or has had some within the last second.
func (l *Ledger) chooseTrip(now time.Time) {
	l.trip = 0
	for _, a := range l.accounts {
		if len(a.shares) > 0 {
			a.busy = now
		}
		if now.Sub(a.busy) <= time.Second+a.trip {
			l.trip = max(l.trip, a.trip)
		}
	}
}

// nextSlot returns the earliest time for g's next slot.
func (l *Ledger) nextSlot(g *group) time.Time {
	if gap := l.gap(); gap < longGap {
		return later(g.opens(), l.began.Add(gap))
	}
	return g.opens()
}

// opens returns the earliest time at which g's next permit is granted.
func (l *Ledger) opens(g *group) time.Time {
	if l.limit.PerSecond == 0 {
		return g.pausedUntil
	}
	lead := max(g.lead, l.trip) + catchUp
	return later(g.pausedUntil, l.nextSlot(g).Add(-lead))
}

// takeSlot reserves g's next slot. The slot is at least a round trip from now, because the permit may have to wait for
// an update that is already in flight to its node.
func (l *Ledger) takeSlot(g *group, now time.Time) timing {
	slot := later(l.nextSlot(g), now.Add(l.trip))
	g.lastSlot = slot
	g.nextTry = slot.Add(l.gap())
	g.lead = max(g.lead-l.gap()/leadDecay, 0)
	if l.gap() >= longGap {
		l.announce(g)
	}
	return timing{granted: now, slot: slot}
}

// renewSlots gives new slots to the tries of a share that have missed theirs.
func (l *Ledger) renewSlots(s *share, now time.Time) {
	for len(s.renewed) < s.late {
		s.renewed = append(s.renewed, l.takeSlot(s.group, now))
		s.group.newest = nil
		s.account.granted.join(s)
	}
}

// timing says when a permit was granted, and when its try may start. slot is zero if the limit has no rate, or the
// keeper runs release 7.
type timing struct{ granted, slot time.Time }

// send returns timings relative to the time at which their update is sent.
func send(timings []timing, now time.Time) (all []sentTiming) {
	for _, t := range timings {
		all = append(all, sentTiming{Granted: t.granted.Sub(now), Slot: t.slot.Sub(now)})
	}
	return all
}

// receiveTiming converts a timing from an update to this node's clock. The desk also remembers the earliest time for
// the group's next slot, so that it can tell a new keeper.
func (d *desk) receiveTiming(g *deskGroup, t sentTiming, sent time.Time) timing {
	slot := sent.Add(t.Slot)
	g.nextTry = later(g.nextTry, slot.Add(exactGap(d.rule.PerSecond)))
	return timing{granted: sent.Add(t.Granted), slot: slot}
}

// termClock estimates, on a desk's clock, when the keeper has sent an update. Using the time of arrival instead would
// carry the link's jitter into the slots.
//
// Each update says how old the keeper's term was at its sending. Arrival minus that age is an estimate of when the term
// began, too late by the update's travel time. termClock keeps the earliest such estimate. So it is never too early,
// and too late by less than any round trip between the two.
type termClock struct{ began, read time.Time }

// clockDrift is the assumed bound on drift: two nodes' clocks diverge by at most one part in 1000.
const clockDrift = 1000

func (c *termClock) sent(u *Update, now time.Time) time.Time {
	if u.TermAge == 0 {
		return now
	}
	known := c.began.Add(now.Sub(c.read) / clockDrift)
	c.began = now.Add(-u.TermAge)
	if !c.read.IsZero() && known.Before(c.began) {
		c.began = known
	}
	c.read = now
	return c.began.Add(u.TermAge)
}

// shortestTrip is the shortest round trip between a desk and its keeper, which bounds the error of that desk's termClock. The
// old minimum grows with its age at twice the drift, since the clocks may have drifted one way while termClock has allowed
// for the other.
type shortestTrip struct {
	trip     time.Duration
	measured time.Time // when the latest round trip ended; zero if there was none
}

func (s *shortestTrip) note(trip time.Duration, now time.Time) {
	if !s.measured.IsZero() {
		trip = min(trip, s.trip+2*now.Sub(s.measured)/clockDrift)
	}
	s.trip = trip
	s.measured = now
}
