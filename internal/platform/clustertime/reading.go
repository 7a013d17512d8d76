package clustertime

import "time"

// leadShare is how many times as long as a lead it takes to lose it.
const leadShare = 8

// Reading is both times at one moment.
type Reading struct {
	Time time.Time // the cluster's
	Meet int64     // when the stamps lose their lead, in microseconds since 1970; 0 if they have never had one
}

// Stamps returns the stamps' time.
func (r Reading) Stamps() time.Time { return r.StampsAt(r.Time) }

// Lead is how far the stamps are ahead of the cluster's time.
func (r Reading) Lead() time.Duration { return r.Stamps().Sub(r.Time) }

// StampsAt returns the stamps' time at the cluster's time t.
func (r Reading) StampsAt(t time.Time) time.Time {
	if r.Meet == 0 || t.UnixMicro() >= r.Meet {
		return t
	}
	return time.UnixMicro(t.UnixMicro() + (r.Meet-t.UnixMicro())/leadShare)
}

// TimeOf undoes StampsAt. It rounds up.
func (r Reading) TimeOf(stamps time.Time) time.Time {
	if r.Meet == 0 || stamps.UnixMicro() >= r.Meet {
		return stamps
	}
	return time.UnixMicro(stamps.UnixMicro() - (r.Meet-stamps.UnixMicro())/(leadShare-1) + 1)
}

// Written estimates when a stamp was issued. Only one in the future is known to have had a lead.
func (r Reading) Written(stamp time.Time) time.Time {
	if stamp.After(r.Time) {
		return r.TimeOf(stamp)
	}
	return stamp
}

// meetOf returns the Meet with which the stamps show that time at now.
func meetOf(now, stamps time.Time) int64 {
	if !stamps.After(now) {
		return 0
	}
	return now.UnixMicro() + leadShare*(stamps.UnixMicro()-now.UnixMicro())
}
