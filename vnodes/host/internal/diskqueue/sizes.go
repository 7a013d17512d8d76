package diskqueue

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	notableGrowth = 4 << 10 // bytes by which an effect is longer than its command
	sizesKept     = 256
)

// Sizes predicts how much a command will write. That is usually about its own length, but a short one may rewrite
// a long record. From the first such command on, the growth is remembered for each key, and for the new keys of each
// method and caller. Worker only.
type Sizes struct {
	growth map[sizeKey]int // nil while no command has grown notably
}

// sizeKey is a key, or a method and its caller.
type sizeKey struct{ key, method, caller waiting.ID }

// sizeKeys returns where the growth of r is kept.
func sizeKeys(r *wire.Request) (key, method sizeKey) {
	return sizeKey{key: r.Ticket().Key}, sizeKey{method: r.Ticket().Method, caller: r.Ticket().Caller}
}

// Expected returns the bytes that r is likely to send to a replica.
func (s *Sizes) Expected(r *wire.Request) int64 {
	key, method := sizeKeys(r)
	growth, known := s.growth[key]
	if !known {
		growth = s.growth[method]
	}
	return int64(wire.HeaderSize + r.Call.Size() + growth)
}

// Note learns from what r has written.
func (s *Sizes) Note(r *wire.Request, writes []storage.Write) {
	if len(s.growth) >= sizesKept {
		s.growth = nil
	}
	growth := max(storage.MaxEncodedSize(writes)-len(r.Call.Body), 0)
	if s.growth == nil {
		if growth < notableGrowth || r.Ticket().Class == waiting.Deferred {
			return
		}
		s.growth = map[sizeKey]int{}
	}
	key, method := sizeKeys(r)
	if _, known := s.growth[key]; !known {
		s.growth[method] = max(growth, s.growth[method]/2)
	}
	s.growth[key] = growth
}
