package cut

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// holdTime is the longest that a node holds spanning operations for rounds, within one room.
const holdTime = 400 * time.Millisecond

// lullTime is how long a lull outlasts the last step of a round, for the reader's next one.
const lullTime = 2 * time.Second

// hold is the hold that a node's sessions share. It ends by itself, and the node then takes no other for as long as
// it has lasted. So no coordinator, dead or alive, keeps operations waiting for more than half of the time.
type hold struct {
	slots *slot.Table

	mu      sync.Mutex
	users   map[*session]struct{} // nil while nothing is held
	release func()
	timer   *time.Timer
	begun   time.Time
	rest    time.Time // no hold before this
}

// limit is the longest that a hold lasts.
func (h *hold) limit() time.Duration { return h.slots.Wait(holdTime, roundtrip.Hold) }

// want says whether s wants operations held.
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
