package clustertime

import "time"

// negligibleGap is how far the stamps may be behind a floor without a leap. Within that distance the hybrid logical
// clock moves up by itself, as it does for another node's stamp.
const negligibleGap = 500 * time.Millisecond

// Floor is the time that a new stamp of a leaderless write must exceed, so that no write from before the members'
// start hides it. Both fields are in microseconds since 1970, and 0 once the stamps have passed them.
//
// A floor becomes a lead only when such a write is stamped. So a restart of all nodes leaves no lead if the cluster
// has only exact data, or if all members are back before the first leaderless write.
type Floor struct {
	// Present is for a write whose coordinator is a replica. It is lowered once all members have said what they hold.
	Present int64
	// Absent is for a fallback. It is never lowered: the owner may have leapt to it just before it went down, and
	// have told nobody.
	Absent int64
}

// SetFloor replaces the floor. It leaves out what the stamps have passed.
func (l *Timeline) SetFloor(f Floor) {
	stamps := l.Read().Stamps().UnixMicro()
	unlessPassed := func(t int64) int64 {
		if t <= stamps {
			return 0
		}
		return t
	}
	l.floorPresent.Store(unlessPassed(f.Present))
	l.floorAbsent.Store(unlessPassed(f.Absent))
}

// Overtake moves the stamps up to the floor of a replica, or to that of a fallback, and returns that floor. It returns
// the zero time if there is none, as is usual, or if the stamps can have no lead.
func (l *Timeline) Overtake(asFallback bool) time.Time {
	micros := l.floorPresent.Load()
	if asFallback {
		micros = l.floorAbsent.Load()
	}
	if micros == 0 {
		return time.Time{}
	}
	floor := time.UnixMicro(micros)
	if !l.Enabled() || floor.Sub(l.Read().Time) > MaxLead {
		return time.Time{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.Read(); floor.Sub(r.Stamps()) > negligibleGap {
		l.noteAccepted(floor)
		l.change(0, meetOf(r.Time, floor))
	}
	return floor
}
