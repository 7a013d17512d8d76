package transport

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// trips are the round-trip times of a link's last pings.
type trips struct {
	last [8]time.Duration
	n    int // so far
}

// usual is the second longest. That ignores one outlier, and shows a link that loses packets.
func (t trips) usual() time.Duration {
	slices.Sort(t.last[:])
	return t.last[len(t.last)-2]
}

func (l *link) noteTrip(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trips.last[l.trips.n%len(l.trips.last)] = took
	l.trips.n++
}

// Trips returns the recent round-trip time to each connected node that has answered several pings.
func (p *Peers) Trips() map[ring.NodeID]time.Duration {
	all := make(map[ring.NodeID]time.Duration)
	for _, x := range p.list() {
		if t := x.trips(); t.n >= 2 {
			all[x.node] = t.usual()
		}
	}
	return all
}

func (p *peer) trips() trips {
	p.mu.Lock()
	l := p.link
	p.mu.Unlock()
	if l == nil {
		return trips{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.trips
}
