// Package lack describes the services that a backup, an archive or a standby has gone on without.
//
// A [Lack] says what is lacking and why. Rounds pass it on as a [LeftOut], within the limits of a [Scope]. A standby
// keeps a [Ledger] in its metadata. The package does no I/O, and starts no goroutine.
package lack

import (
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// MetadataVersion is the version of the capability metadata from which a cluster goes on without a service.
const MetadataVersion = 8

// Capability is listed by a segment that lacks a service. No node declares it, so older ones refuse that segment.
const Capability = "lacking-services"

// Lack names a service of which a copy lacks writes.
type Lack struct {
	Service string `json:"service"`
	// The copy has the writes that were acknowledged before Since. If that is zero, it may have none.
	Since time.Time `json:"since,omitzero"`
	Cause string    `json:"cause"`
}

// String completes a sentence such as "the archive lacks".
func (s Lack) String() string {
	if s.Since.IsZero() {
		return "the records of service " + s.Service + " (" + s.Cause + ")"
	}
	return "the writes of service " + s.Service + " since " + s.Since.UTC().Format(time.RFC3339) + " (" + s.Cause + ")"
}

// Text is String for several services.
func Text(all []Lack) string {
	var texts []string
	for _, s := range all {
		texts = append(texts, s.String())
	}
	return strings.Join(texts, ", and ")
}

// Consequence says what else is wrong with a cluster that goes on from such a copy.
const Consequence = "messages to and from such a service may be lost or run twice, and its last transactions may be incomplete"

// LeftOut is a service that a round has left out.
type LeftOut struct {
	Lack
	// Reread, unless zero, says that its tails do not have all that is lacking. Its records are read, but not before this time.
	Reread time.Time `json:"reread,omitzero"`
	// Held is when a round has last spent a whole hold on it.
	Held time.Time `json:"held,omitzero"`
}

// Unread reports whether a later round will read all records of the service, so that a base need not.
func (l LeftOut) Unread() bool { return l.Lack.Since.IsZero() && !l.Reread.IsZero() }

// Find returns the entry of a service.
func Find(all []LeftOut, service string) (LeftOut, bool) {
	i := slices.IndexFunc(all, func(l LeftOut) bool { return l.Lack.Service == service })
	if i < 0 {
		return LeftOut{}, false
	}
	return all[i], true
}

// Services returns what a reader lacks after a round.
func Services(all []LeftOut) (lacks []Lack) {
	for _, l := range all {
		lacks = append(lacks, l.Lack)
	}
	return lacks
}

// Scope says what a round can do without. With the zero value it needs all partitions of all its services.
type Scope struct {
	Partial bool               // it may leave services out
	Since   time.Time          // of a service that it is the first to leave out
	Absent  map[string]Absence // by service
}

// Absence describes a service that some members do not run.
type Absence struct {
	Replicas int           // 0: as many as the cluster
	Never    []ring.NodeID // the members that have never run it, and so have none of its records
	Cause    string
}
