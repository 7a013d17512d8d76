package archive

import (
	"encoding/json"
	"io"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const year = 365 * 24 * time.Hour

// dated returns an archive whose segment n is dated times[n-1] from now. With clamp it is written as the first releases do.
func (s *site) dated(clamp bool, times ...time.Duration) (*Archive, *Head) {
	a, err := openOrCreate(s.t.Context(), s.config.Folder)
	s.must(err)
	var last *Head
	var latest time.Time
	for _, d := range times {
		at := time.Now().Add(d)
		h := a.successor(last, Round{Cluster: "a", Begun: at, Fixed: at})
		if at.After(latest) {
			latest = at
		}
		if last = h; !clamp {
			s.must(a.segmentFile(h.Number).create(s.t.Context(), h, noRecords))
			continue
		}
		head, err := json.Marshal(Head{Archive: a.ID, Number: h.Number, Since: 1, Round: Round{Cluster: "a", Begun: at, Fixed: latest}})
		s.must(err)
		s.must(a.log().Create(s.t.Context(), segmentName(h.Number), func(w io.Writer) error { return wire.NewBlockWriter(w).Block(blockHead, head) }))
	}
	return a, last
}

func TestMomentsAreFoundAroundWrongClocks(t *testing.T) {
	const m = time.Minute
	for _, wrong := range []time.Duration{year, -year} {
		for _, clamp := range []bool{false, true} {
			story(t, func(t *testing.T, s *site) {
				if clamp && wrong < 0 { // those segments have no time of their own, and no later one tells of them
					return
				}
				a, _ := s.dated(clamp, 0, m, 2*m, wrong, wrong+m, 10*m, 11*m, 12*m)
				for at, want := range map[time.Duration]uint64{m: 2, 6 * m: 3, wrong: 4, 10 * m: 6, 11 * m: 7, time.Hour: 8} {
					if h, err := a.find(t.Context(), time.Now().Add(at+time.Second)); err != nil || h == nil || h.Number != want {
						t.Errorf("clocks off by %v, clamped %v: at %v there is %+v, want segment %d: %v", wrong, clamp, at, h, want, err)
					}
				}
				if h, err := a.find(t.Context(), endOfTime); err != nil || h.Number != 8 || wrong > 0 && time.Until(h.StampTime()) < year {
					t.Errorf("the newest is %+v: %v", h, err)
				}
			})
		}
	}
}

func TestNothingExpiresJustAfterALeap(t *testing.T) {
	for lasted, want := range map[time.Duration]bool{time.Minute: true, 2 * time.Hour: false} {
		story(t, func(t *testing.T, s *site) {
			a, last := s.dated(false, 0, year, year+lasted)
			if got := a.justLeapt(t.Context(), last.Fixed.Add(-DefaultKeep), last); got != want {
				t.Errorf("after %v: %v", lasted, got)
			}
		})
	}
}
