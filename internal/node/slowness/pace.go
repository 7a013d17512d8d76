package slowness

import (
	"cmp"
	"slices"
	"time"
)

// Interval is the time between two readings.
const Interval = time.Second

// window is the number of intervals that a Pace describes.
const window = 5

// Pace is how fast a node has worked lately. Nodes exchange it as JSON.
type Pace struct {
	Stall  time.Duration `json:"stall"`  // for which the process has not run, per second that it has
	Commit time.Duration `json:"commit"` // latency of the commit log; 0 if too little was written to tell
	Trip   time.Duration `json:"trip"`   // round trip that half of its peers do not exceed; 0 if it has none
	Usual  time.Duration `json:"-"`      // what Trip would be if each link were as fast as it has been
	Load   float64       `json:"load"`   // requests per second
	Zone   string        `json:"zone,omitempty"`

	Pressed bool `json:"pressed,omitempty"` // its flushes or its commit log are behind
}

// Reading is what a node has measured. All but At, Trips and Zone are sums since some start.
type Reading struct {
	At       time.Time
	Stalled  time.Duration
	Requests uint64
	Trips    map[string]time.Duration // by member; 0 for one that is not connected
	Zone     string

	Commits       uint64
	CommitTime    time.Duration // with the commit under way
	CommitSquares float64       // of each commit's seconds, with the commit under way
}

// since returns the pace of the time from old to r. A sum that has started again counts as unchanged.
func (r *Reading) since(old *Reading) (p Pace) {
	elapsed := max(r.At.Sub(old.At), time.Millisecond)
	stalled := min(r.Stalled-old.Stalled, elapsed*99/100)
	p.Stall = seconds(stalled.Seconds() / (elapsed - stalled).Seconds())
	p.Load = float64(r.Requests-min(r.Requests, old.Requests)) / elapsed.Seconds()
	if busy := r.CommitTime - old.CommitTime; busy > 0 && r.Commits >= old.Commits {
		// The mean hides a disk that stalls between many fast commits. The wait of a write at a random moment shows it.
		wait := seconds((r.CommitSquares - old.CommitSquares) / 2 / elapsed.Seconds())
		p.Commit = max(busy/time.Duration(max(r.Commits-old.Commits, 1)), wait)
	}
	return p
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// A Gauge turns readings into a Pace. The zero value is ready.
type Gauge struct {
	last   Reading
	recent [window]Pace
	n      int
	best   map[string]time.Duration // the shortest round trip to each member
}

// forgetting is the number of intervals over which a link's best round trip rises by the factor e, unless it is
// reached again. So a link that stays slow counts as a long one after a day or two.
const forgetting = 9 * 3600

// trips returns Trip and Usual of r.
func (g *Gauge) trips(r *Reading) (trip, usual time.Duration) {
	if r.Zone != g.last.Zone { // the operator says that the node has moved
		g.best = nil
	}
	var now, before []time.Duration
	best := make(map[string]time.Duration, len(r.Trips))
	for member, took := range r.Trips {
		best[member] = g.best[member] + g.best[member]/forgetting
		if took > 0 {
			best[member] = min(cmp.Or(best[member], took), took)
			now = append(now, took)
			before = append(before, best[member])
		}
	}
	g.best = best
	if len(now) == 0 {
		return 0, 0
	}
	slices.Sort(now)
	slices.Sort(before)
	return now[(len(now)-1)/2], before[(len(now)-1)/2]
}

// Add takes the next reading. It returns the medians of the last intervals, which no single event changes.
func (g *Gauge) Add(r Reading) Pace {
	if !g.last.At.IsZero() {
		p := r.since(&g.last)
		p.Trip, p.Usual = g.trips(&r)
		g.recent[g.n%window] = p
		g.n++
	}
	g.last = r
	return Pace{
		Stall:  median(g.recent[:], func(p Pace) time.Duration { return p.Stall }),
		Commit: median(g.recent[:], func(p Pace) time.Duration { return p.Commit }),
		Trip:   median(g.recent[:], func(p Pace) time.Duration { return p.Trip }),
		Usual:  median(g.recent[:], func(p Pace) time.Duration { return p.Usual }),
		Load:   median(g.recent[:], func(p Pace) float64 { return p.Load }),
		Zone:   r.Zone,
	}
}

// median returns the middle figure of some paces, or the higher of the two. There must be one.
func median[T cmp.Ordered](paces []Pace, figure func(Pace) T) T {
	figures := make([]T, len(paces))
	for i, p := range paces {
		figures[i] = figure(p)
	}
	slices.Sort(figures)
	return figures[len(figures)/2]
}
