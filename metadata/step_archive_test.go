package metadata

import (
	"math"
	"testing"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

func TestArchiveKeepsTombstones(t *testing.T) {
	at := func(minute int) time.Time { return time.Unix(int64(minute)*60, 0) }
	s := &State{Ring: new(ring.Ring)}
	for _, x := range []struct {
		c     Command
		keeps uint64
		fails bool
	}{
		{Archived(Archive{ID: "a", Position: 5, Stored: at(1)}), math.MaxUint64, true},
		{BeginArchive(Archive{ID: "a", Stored: at(1)}), 0, false},
		{Archived(Archive{ID: "a", Seq: 2, Position: 5, Stored: at(3)}), 5, false},
		{Archived(Archive{ID: "a", Seq: 1, Position: 9, Stored: at(4)}), 5, false},
		{Archived(Archive{ID: "a", Seq: 3, Position: 4, Stored: at(5)}), 5, false},
		{Archived(Archive{ID: "b", Seq: 9, Position: 9, Stored: at(6)}), 5, true},
		{EndArchive("b"), 5, true},
		{EndArchive("a"), math.MaxUint64, false},
		{EndArchive("a"), math.MaxUint64, false},
		{BeginArchive(Archive{}), math.MaxUint64, true},
	} {
		if _, err := s.apply(&x.c); (err != nil) != x.fails || s.KeepsFrom() != x.keeps {
			t.Fatalf("%s %+v: %v, and tombstones are kept from %d on; want %d", x.c.Op, x.c.Archive, err, s.KeepsFrom(), x.keeps)
		}
	}
}
