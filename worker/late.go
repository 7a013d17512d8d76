package worker

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/services/work"
)

// longestTrip is the longest round trip that a worker takes for usual.
const longestTrip = 2 * time.Second

// trips has the round trips of the last polls that have brought a try under a rate, less the time that they spent on the
// nodes. It begins with zeros, so a distant worker gives its first tries back.
type trips [3]time.Duration

// isLate reports whether a try has been held up on its way, so that it could start too close to later ones. took is the time
// since the sending of its poll.
func (t *trips) isLate(tries []work.Try, took time.Duration) bool {
	if len(tries) == 0 || tries[0].StartMS == 0 { // such a try comes alone
		return false
	}
	start := work.Duration(tries[0].StartMS)
	usual := min(slices.Min(t[:]), longestTrip)
	copy(t[:], t[1:])
	t[len(t)-1] = max(took-start+work.StartMargin, 0)
	return took > start+usual
}
