// Package tuning has the thresholds at which the storage changes its ways. Real nodes use the defaults. A simulation has
// little data and time, so it lowers them to reach the same code.
package tuning

import (
	"cmp"
	"time"
)

// LargeBytes is the default of Storage.LargeBytes.
const LargeBytes = 4 << 20

// Storage is the thresholds of one node. Zero means the default.
type Storage struct {
	// LargeBytes is the size above which a file is too large to be read whole in passing. Such a file opens without a
	// check of its records, a flush appends to it, its counts are estimated, its expiry schedule is saved, and the scrub
	// may read it in steps. The other sizes follow from this one.
	LargeBytes int64
	// FlushAge is the default of the storage's option of that name.
	FlushAge time.Duration
	// ScrubInSteps has the scrub treat each large file as if a flush had disturbed its first attempt. In a simulation
	// that attempt is over too soon.
	ScrubInSteps bool
}

// SmallBytes is so little that reading or writing all of it costs hardly more than a part. A smaller file is always
// rewritten. Between this size and LargeBytes, a file may be updated in place.
func (s Storage) SmallBytes() int64 { return s.LargeBytes / 16 }

// RereadBytes is the size of records below which an incremental backup simply reads a store again.
func (s Storage) RereadBytes() int64 { return s.LargeBytes / 4 }

// Source is the file system of a simulated machine, which brings its own thresholds.
type Source interface{ Tuning() Storage }

// Of returns the thresholds for a storage on that file system, which may be nil. LargeBytes is never 0.
func Of(files any) (s Storage) {
	if source, ok := files.(Source); ok {
		s = source.Tuning()
	}
	s.LargeBytes = cmp.Or(s.LargeBytes, LargeBytes)
	return s
}
