package slot

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// oneRecordStore has the same record under every key, and counts its reads.
type oneRecordStore struct {
	storage.Store
	time  uint64
	reads int
}

func (s *oneRecordStore) MaxTime() uint64 { return s.time }

func (s *oneRecordStore) Latest([]byte) (vnodes.Record, bool, error) {
	s.reads++
	return vnodes.Record{Stamp: vnodes.Stamp{Time: s.time}}, true, nil
}

// An exact write reads the record that it replaces only if it must, and is newer in any case.
func TestExactWritesSkipTheRead(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		const logTime = 100
		for name, c := range map[string]struct {
			stored        uint64
			voters, reads int
			unopened      bool
		}{
			"older records":            {stored: logTime - 1, voters: 3},
			"a record as old":          {stored: logTime, voters: 3},
			"a record from the future": {stored: logTime + 1, voters: 3, reads: 1},
			"a file that is not open":  {stored: logTime + 1, voters: 3, reads: 1, unopened: true},
			"the only voter":           {stored: logTime - 1, voters: 1, reads: 1},
		} {
			st := &oneRecordStore{time: c.stored}
			v := &Vnode{env: &env.Env{Stamps: clock.NewStamper(new(clock.Clock))}, Store: &slotstore.Store{Open: func() (storage.Store, error) { return st, nil }}}
			if !c.unopened {
				v.Store.Use(st)
			}
			v.gate.Store(&Gate{Voting: &voting{Config: consensus.Config{Members: make([]ring.Replica, c.voters)}}})
			tx := &Turn{v}.newCommand(new(wire.Request)).tx
			tx.log = &overlay.View{Time: logTime}
			if err := tx.Write([]byte("k"), vnodes.Record{}); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if got := tx.writes[0].Record.Stamp.Time; got <= c.stored || st.reads != c.reads {
				t.Errorf("%s: time %d replaces %d after %d reads, want %d reads", name, got, c.stored, st.reads, c.reads)
			}
		}
	})
}
