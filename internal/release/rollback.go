package release

import (
	"fmt"
	"slices"
)

// Use is what a cluster has done with a capability.
type Use struct {
	InUse   int
	Offered int    // the newest version that all members will support once they are upgraded; lower under a hold
	Stored  int64  // the runs or calls that need it
	Unknown string // why those could not be counted
}

// Rollback says whether a cluster can go back to a release.
type Rollback struct {
	To        int        `json:"to"`
	Possible  bool       `json:"possible"`
	Obstacles []Obstacle `json:"obstacles"`
	Holds     []string   `json:"holds"` // values of --hold that prevent further obstacles; none if one is permanent
	Held      bool       `json:"held"`  // all of those are in force
	Advice    []string   `json:"advice"`
	Costs     []string   `json:"costs,omitempty"` // what the cluster does without under Holds
}

// Obstacle is a reason why a rollback is not possible.
type Obstacle struct {
	Capability string `json:"capability"`
	Kind       string `json:"kind"`
	Stored     int64  `json:"stored,omitempty"`
	Text       string `json:"text"`
}

// The kinds of Obstacle.
const (
	kindPermanent = "permanent"
	kindStored    = "stored"
	kindUnknown   = "unknown"
)

// NeedsCount reports whether Judge needs Use.Stored for a rollback to that release.
func NeedsCount(to int) bool {
	return slices.ContainsFunc(Features, func(f Feature) bool { return f.Release > to && f.Effect == Stored })
}

// Judge decides on a rollback to a release.
func Judge(to int, useOf func(capability string) Use) Rollback {
	r := Rollback{To: to, Held: true, Obstacles: []Obstacle{}, Holds: []string{}, Advice: []string{}}
	for _, f := range Features {
		if f.Release <= to {
			continue
		}
		if f.Advice != "" && f.Effect != Stored {
			r.Advice = append(r.Advice, f.Advice)
		}
		hold := fmt.Sprintf("%s=%d", f.Name, f.heldAt(to))
		if f.Effect != Harmless {
			r.Costs = append(r.Costs, "under "+hold+", "+f.cost())
		}
		if f.Effect == Harmless || slices.Contains(r.Holds, hold) {
			continue
		}
		use := useOf(f.Name)
		r.Holds = append(r.Holds, hold)
		r.Held = r.Held && use.Offered <= f.heldAt(to)
		if o, found := f.obstacle(to, use); found {
			r.Obstacles = append(r.Obstacles, o)
		}
	}
	r.Possible = len(r.Obstacles) == 0
	if slices.ContainsFunc(r.Obstacles, func(o Obstacle) bool { return o.Kind == kindPermanent }) {
		return Rollback{To: to, Obstacles: r.Obstacles, Holds: []string{}, Advice: []string{}} // a node with such a hold would not start
	}
	return r
}

// heldAt returns the version of the hold that keeps f from preventing a rollback to a release.
func (f Feature) heldAt(to int) int {
	if f.Name == storedPermits { // its first version is harmless, and without that a Limit would hold only for each node
		return 1
	}
	return Supported(to, f.Name)
}

func (f Feature) obstacle(to int, use Use) (_ Obstacle, found bool) {
	o := Obstacle{Capability: f.Name}
	switch supported := Supported(to, f.Name); {
	case f.Effect == Permanent && use.InUse > supported:
		o.Kind = kindPermanent
		o.Text = fmt.Sprintf("the cluster uses version %d for good, and release %d supports %d", use.InUse, to, supported)
	case f.Name == storedPermits && use.Stored > 0:
		o.Kind = kindStored
		o.Text = fmt.Sprintf("release %d does not know the records of permits, and could exceed a Limit: %s", to, f.Advice)
	case f.Effect == Stored && use.Stored > 0:
		o.Kind = kindStored
		o.Stored = use.Stored
		o.Text = fmt.Sprintf("release %d cannot handle %d of the stored runs and calls: with the holds in force, %s", to, use.Stored, f.Advice)
	case f.Effect == Stored && use.Unknown != "":
		o.Kind = kindUnknown
		o.Text = "the runs and calls that need it could not be counted: " + use.Unknown
	}
	return o, o.Kind != ""
}
