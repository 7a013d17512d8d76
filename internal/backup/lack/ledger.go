package lack

import (
	"slices"
	"time"
)

// Ledger is what a standby lacks of its primary. It is replaced whole, and never changed in place.
type Ledger struct {
	Revision uint64 `json:"revision"` // rises by one with each replacement
	// Archive is what the imported segments lack. Unless it is 0, segment MendedBy has all of that.
	Archive  []Lack `json:"archive,omitempty"`
	MendedBy uint64 `json:"mended_by,omitempty"`
	Skipped  []Skip `json:"skipped,omitempty"`
}

// Copy returns a Ledger that may be changed. l may be nil.
func (l *Ledger) Copy() Ledger {
	if l == nil {
		return Ledger{}
	}
	c := *l
	c.Skipped = slices.Clone(l.Skipped)
	return c
}

// Diverges reports whether the standby's records differ from those of its archive at the applied segment: it has
// skipped some, or may have some of a service that the archive's base has done without.
//
// Such a cluster must not continue the archive once it is promoted. It would append only its changes, so readers would
// get a mix of two histories that no cluster has ever had.
func (l *Ledger) Diverges(applied uint64) bool {
	skipped := func(s Skip) bool { return s.Needs != NeedsSegments || s.After < applied }
	return slices.ContainsFunc(l.Skipped, skipped) || slices.ContainsFunc(l.Archive, func(x Lack) bool { return x.Since.IsZero() })
}

// Remedy lists what to do after the promotion of a standby that diverges. restore is the start of a command line that
// restores the archive.
func Remedy(skipped []Skip, restore string) (steps []string) {
	for _, s := range skipped {
		if s.Obsolete() {
			steps = append(steps, "remove service "+s.Service+" as the old primary has, unless you need its earlier records")
		}
		if s.Needs != NeedsRemoval {
			steps = append(steps, "run service "+s.Service+" on all nodes, and before its callers return, get its records (but not its deletes) with: "+restore+" --service "+s.Service+" --merge")
		}
	}
	return append(steps, "archive this cluster to a new URL, and follow that with a new standby")
}

// Need says what it takes for a standby to have a skipped service again.
type Need string

// The values of Need.
const (
	NeedsSegments Need = "segments" // the segments after Skip.After
	NeedsBase     Need = "base"     // a base and its segments: the standby has none of the service's records
	NeedsRemoval  Need = "removal"  // the primary has removed it, and the standby still has it
	NeedsRenewal  Need = "renewal"  // likewise, but the primary has a new service of that name
)

// Skip is a service whose records a standby passes over.
type Skip struct {
	Service string `json:"service"`
	Needs   Need   `json:"needs"`

	// The last segment whose records of the service were imported, with its time and position.
	After    uint64    `json:"after"`
	Since    time.Time `json:"since"`
	Position uint64    `json:"position,omitempty,string"`

	// BaseOf is the segment whose base is imported. It is chosen once: a later base would lack the deletions in between.
	BaseOf uint64 `json:"base_of,omitempty"`
	// Removed is the epoch at which the standby has last removed a service of that name.
	Removed uint64 `json:"removed,omitempty"`
}

// Obsolete reports whether the standby has records that the primary has removed.
func (s Skip) Obsolete() bool { return s.Needs == NeedsRemoval || s.Needs == NeedsRenewal }

// Index returns the place of a service in all, or -1.
func Index(all []Skip, service string) int {
	return slices.IndexFunc(all, func(s Skip) bool { return s.Service == service })
}
