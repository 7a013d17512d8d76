package sim

import (
	"fmt"
	"time"
)

// Places is the number of places of a Geography.
const Places = 3

// Geography says how far apart the places are at which machines stand. It is no fault: Heal keeps it, and the delay of
// a Link is added to it. The machines of one place share a LAN.
type Geography struct {
	Near      time.Duration // round trip between places 0 and 1
	Far       time.Duration // round trip between place 2 and the others
	Bandwidth int64         // as in Link, between any two machines that are Far apart
}

// The geographies within one region.
var (
	OneRoom    = Geography{}
	ThreeZones = Geography{Near: 2 * time.Millisecond, Far: 2 * time.Millisecond}
)

// TwoNearOneFar is two zones of one region, and place 2 in another.
func TwoNearOneFar(roundTrip time.Duration) Geography {
	return Geography{Near: ThreeZones.Near, Far: roundTrip}
}

// ThreeRegions has the same round trip between all places.
func ThreeRegions(roundTrip time.Duration) Geography {
	return Geography{Near: roundTrip, Far: roundTrip}
}

// Limited returns g with a Bandwidth.
func (g Geography) Limited(bandwidth int64) Geography {
	g.Bandwidth = bandwidth
	return g
}

// String describes g, for timelines and the names of tests.
func (g Geography) String() string {
	switch {
	case g == OneRoom:
		return "one room"
	case g.Bandwidth > 0:
		return fmt.Sprintf("near %v far %v at %g Mbit", g.Near, g.Far, float64(g.Bandwidth)/Mbit)
	}
	return fmt.Sprintf("near %v far %v", g.Near, g.Far)
}

// between returns the delay and bandwidth from one machine to another.
func (g Geography) between(from, to *Machine) Link {
	switch {
	case from.place == to.place:
		return Link{}
	case max(from.place, to.place) == 1 && g.Near != g.Far:
		return Link{Delay: g.Near / 2}
	}
	return Link{Delay: g.Far / 2, Bandwidth: g.Bandwidth}
}

// SetGeography moves the places. A new World is OneRoom.
func (w *World) SetGeography(g Geography) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.geography = g
}

// Geography returns what SetGeography has set.
func (w *World) Geography() Geography {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.geography
}

// MoveTo puts the machine at a place below Places. A new one is at place 0.
func (m *Machine) MoveTo(place int) {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	m.place = place
}

// Place returns where the machine stands.
func (m *Machine) Place() int {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	return m.place
}
