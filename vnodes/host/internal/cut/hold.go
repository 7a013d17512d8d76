package cut

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// holdTime is the longest that a node makes new transactions and deliveries of messages wait for a round of a backup.
// It grows with the distance between nodes: see limit.
const holdTime = 400 * time.Millisecond

// lullTime is how long slow timers and messages stay paused after the last step of a round, so that the backup's next
// round finds none running.
const lullTime = 2 * time.Second

// hold makes a node's new transactions and deliveries of messages wait, so that those under way can end, and a backup
// finds a moment at which none is half done (a cut). All rounds of backups that are in progress share it.
//
// It is not a lock that the coordinator takes and releases, since a coordinator that died or stalled would then stop all
// transactions. The hold ends by itself after limit, and the node then refuses a new hold for as long as the last one has
// lasted. So operations wait for at most half of the time, however many rounds there are. Ending or refusing a hold is
// always safe: a round verifies that it is a cut, and the hold only makes that likely.
type hold struct {
	slots *slot.Table

	mu      sync.Mutex
	users   map[*session]struct{} // the sessions that want the hold; nil while nothing is held
	release func()
	timer   *time.Timer
	begun   time.Time
	rest    time.Time // a new hold is refused until this time
}

// limit is the longest that a hold lasts.
func (h *hold) limit() time.Duration { return h.slots.Wait(holdTime, roundtrip.Hold) }

// want records whether s wants operations held. The hold begins with the first session that wants it, and ends when none
// does.
func (h *hold) want(s *session, held bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch now := time.Now(); {
	case !held:
		delete(h.users, s)
		if h.users != nil && len(h.users) == 0 {
			h.end()
		}
	case h.users != nil:
		h.users[s] = struct{}{}
	case !now.Before(h.rest):
		h.users = map[*session]struct{}{s: {}}
		h.release = h.slots.HoldSpanning()
		h.begun = now
		h.timer = time.AfterFunc(h.limit(), func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			if h.users != nil && h.begun.Equal(now) {
				h.end()
			}
		})
	}
}

// end releases the operations. mu is held.
func (h *hold) end() {
	h.timer.Stop()
	h.release()
	h.users = nil
	held := time.Since(h.begun)
	h.rest = time.Now().Add(min(held, h.limit()))
	h.slots.Log.Debug("hold for a cut ended", "elapsed", held)
}
