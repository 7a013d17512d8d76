package expiry

import (
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Register has the table's vnodes note when their records expire.
func Register(slots *slot.Table) {
	slots.Register(func(v *slot.Vnode) slot.Observer {
		if v.Service.Expirer == nil {
			return slot.Observer{}
		}
		s := &sweeper{env: slots.Env, v: v}
		// A sweep forgets what was noted and then reads the store. So a record is noted only once it is there.
		return slot.Observer{State: s, AfterAppend: s.noteAppended, Staged: s.noteStaged, BeforeInstall: s.noteCopy}
	})
}

// sweeper knows when the records of one vnode expire.
type sweeper struct {
	env    *env.Env
	v      *slot.Vnode
	stored soonest // of the records that were noted since the last sweep began
	staged soonest // of all records that have entered a slot.Copy

	// Used by Sweep only.
	rest     time.Time // no sweep before this
	surveyed bool      // all records are noted
	next     []byte    // the key at which the survey continues
}

func (s *sweeper) noteAppended(writes []storage.Write) {
	for i := range writes {
		s.stored.note(s.v.Service.Expires(writes[i].Record))
	}
}

func (s *sweeper) noteStaged(writes []storage.Write) {
	for i := range writes {
		s.staged.note(s.v.Service.Expires(writes[i].Record))
	}
}

// noteCopy notes the staged records in a later turn, when they are in the vnode's store.
func (s *sweeper) noteCopy(storage.Store) error {
	if ms := s.staged.ms.Load(); ms != 0 {
		s.v.Post(func(*slot.Vnode) { s.stored.note(time.UnixMilli(ms)) })
	}
	return nil
}

// due reports whether it is time to sweep noted records that had expired at before.
func (s *sweeper) due(before time.Time) bool {
	ms := s.stored.ms.Load()
	return ms != 0 && ms <= before.UnixMilli() && !time.Now().Before(s.rest)
}

// soonest is the earliest time at which one of some records expires.
type soonest struct {
	ms atomic.Int64 // since 1970; 0 if none expires
}

// note adds a record that expires at t, unless t is zero.
func (s *soonest) note(t time.Time) {
	if t.IsZero() {
		return
	}
	ms := max(t.UnixMilli(), 1)
	for {
		known := s.ms.Load()
		if known != 0 && known <= ms {
			return
		}
		if s.ms.CompareAndSwap(known, ms) {
			return
		}
	}
}
