package metadata

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/metadata/ring"
)

func TestSkippedServiceHoldsTheWatermarks(t *testing.T) {
	s := &State{Ring: new(ring.Ring), Standby: &Standby{Source: "a", Begun: 9, Applied: Segment{Number: 9, Position: 900}}}
	s.Ring.Policy.Role = ring.Standby
	skipped := []lack.Skip{{Service: "s", Position: 500}}
	for _, c := range []struct {
		name   string
		begun  uint64
		ledger lack.Ledger
		floor  uint64
	}{
		{"skipped", 9, lack.Ledger{Revision: 1, Skipped: skipped}, 500},
		{"cleared by a stale node", 9, lack.Ledger{Revision: 1}, 500},
		{"cleared before the last segment", 8, lack.Ledger{Revision: 2}, 500},
		{"cleared", 9, lack.Ledger{Revision: 2}, 900},
	} {
		cmd := BeginImport("a", "", c.begun, time.Time{}, nil, false)
		cmd.Standby.Ledger = &c.ledger
		_, err := s.changeStandby(cmd.Op, cmd.Standby)
		if s.KeepsFrom() != c.floor || cmd.version() != lack.MetadataVersion {
			t.Errorf("%s: floor %d, version %d, %v", c.name, s.KeepsFrom(), cmd.version(), err)
		}
	}
}
