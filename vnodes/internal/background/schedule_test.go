package background

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// dueOf is the earliest time at which a sweep reads key.
func (s *Schedule) dueOf(key string) Due {
	due := s.zones[s.zoneOf([]byte(key))].due
	if t := s.keys[key]; t != nil {
		return min(due, t.due)
	}
	return due
}

// No time is too late, whatever is written during sweeps, and however zones are divided, joined and restored.
func TestScheduleIsNeverLate(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	name := func(i int) string { return fmt.Sprintf("%05d", i) }
	s := NewSchedule(false)
	records := make([]Due, 4*mostZones)
	write := func(i int) {
		records[i] = Due(random.IntN(1000))
		s.Note([]byte(name(i)), records[i])
	}
	for i := range records {
		write(i)
	}
	for range 20 {
		s.Begin()
		for range 500 {
			i := random.IntN(len(records) - 1)
			records[i] = Never // the sweep removes it
			seen := records[i+1]
			if random.IntN(2) == 0 {
				write(i)
			}
			s.Swept(Range{name(i), name(i + 2)}, seen)
			if s.keys[name(i)] != nil {
				s.SweptKey(name(i), Never)
			}
		}
		s = Restore(s.Encode([]byte("v")), []byte("v"))
		for i, due := range records {
			if got := s.dueOf(name(i)); got > due || len(s.zones) > mostZones {
				t.Fatalf("record %d expires at %d, and is swept at %d; %d zones", i, due, got, len(s.zones))
			}
		}
	}
}

func TestDamagedScheduleIsRefused(t *testing.T) {
	version := []byte("v1")
	b := NewSchedule(false).Encode(version)
	if Restore(b, []byte("v2")) != nil {
		t.Error("it was restored for another version")
	}
	for i := range b {
		b[i] ^= 1
		if Restore(b, version) != nil || Restore(b[:i], version) != nil {
			t.Errorf("damage at byte %d was not noticed", i)
		}
		b[i] ^= 1
	}
}

// Further restarts do not put the recheck off.
func TestRestoredScheduleIsRechecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSchedule(false)
		for _, want := range []bool{false, true} {
			s = Restore(s.Encode(nil), nil)
			time.Sleep(recheckAfter / 2)
			s.Recheck()
			if _, got := s.NextUnknown(""); got != want {
				t.Errorf("a survey is due: %t", got)
			}
		}
	})
}
