package walk

import (
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
)

// The commands of a batch mostly go to one partition, whose callers wait behind all of them. They run an author's
// code, which may be slow. So a batch shrinks if its size has made it slow. On a slow disk that is not so: its
// commands share their commits.
const (
	maxBatch   = 16
	quickBatch = 500 * time.Millisecond
	slowFactor = 3 // a batch may take so many times as long as a single command
)

// sizer chooses the size of each batch. Whenever that is one, it measures a single command anew. It does so twice,
// since one may have waited for an election.
type sizer struct {
	trips     *roundtrip.Table
	size      int
	single    time.Duration // the shortest time of a batch since then
	measuring bool          // the next batch is the second of the two
}

func newSizer(trips *roundtrip.Table) *sizer { return &sizer{trips: trips, size: 1} }

// note takes the time of a batch, and sets the size of the next.
func (s *sizer) note(took time.Duration) {
	if s.size == 1 && !s.measuring {
		s.single = took
		s.measuring = true
		return
	}
	s.measuring = false
	s.single = min(s.single, took)
	limit := max(s.trips.Wait(quickBatch, roundtrip.Call), slowFactor*s.single)
	perCommand := max(took/time.Duration(s.size), time.Millisecond)
	fitting := max(int(limit/perCommand), 1)
	s.size = min(fitting, 2*s.size, maxBatch)
}
