package archive

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// archived runs an archiver under load for a while, and stops it.
func (s *site) archived(d time.Duration) *site {
	r := s.start()
	s.load(d)
	s.must(r.stop())
	return s
}

func TestDamageIsFound(t *testing.T) {
	testenv.Long(t)
	story(t, func(t *testing.T, s *site) {
		s.archived(12 * time.Second)
		foreign, a := newSite(t).archived(12*time.Second), s.open()
		before, err := a.Head(t.Context(), 7)
		s.must(err)
		segment, part := "p/log/"+segmentName(8), "p/base/"+s.files("base")[1]
		fork := a.successor(before, before.Round)
		fork.Previous, fork.Fixed = "another", before.Fixed.Add(time.Second)
		s.must(file{folder: s.config.Folder, name: "fork"}.create(t.Context(), fork, noRecords))
		for _, name := range []string{segment, part} {
			good := s.memory.Get(name)
			cases := map[string][]byte{
				"missing": nil, "empty": {}, "cut": good[:len(good)-1], "longer": append(bytes.Clone(good), 0), "forked": s.memory.Get("p/fork"),
				"foreign": foreign.memory.Get(segment), "moved": s.memory.Get("p/log/" + segmentName(2)),
			}
			for _, at := range []int{0, 3, 40, len(good) - 20, len(good) - 1} {
				b := bytes.Clone(good)
				b[at] ^= 4
				cases["flipped at "+string(rune('a'+len(cases)))] = b
			}
			for what, b := range cases {
				s.memory.Set(name, b)
				_, err := s.restore(time.Time{})
				wantError(t, err, ErrDamaged, name)
				if name == part {
					continue
				}
				if broken, ok := errors.AsType[*BrokenError](err); !ok || broken.Last.Number != 7 {
					t.Errorf("%s: it does not say that segment 7 can be restored: %v", what, err)
				}
				s.wantRestored(before.Fixed, 0)
				_, err = a.Wait(t.Context(), before)
				wantError(t, err, ErrDamaged, "segment 8")
			}
			s.memory.Set(name, good)
		}
	})
}

func TestUnreachableStoreIsNoDamage(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		a, down := s.archived(6*time.Second).open(), errors.New("connection refused")
		s.memory.SetFault(func(op store.Op, _ string) error {
			if op == store.OpOpen {
				return down
			}
			return nil
		})
		if _, err := a.Plan(t.Context(), time.Time{}); !errors.Is(err, down) || errors.Is(err, ErrDamaged) {
			t.Error(err)
		}
	})
}

func TestWaitFollowsTheLog(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		s.start()
		time.Sleep(10 * time.Second)
		a, last := s.open(), s.last()
		if _, err := a.Next(t.Context(), last); !errors.Is(err, ErrNotYet) {
			t.Fatal(err)
		}
		s.load(time.Millisecond)
		next, err := a.Wait(t.Context(), last)
		if err != nil || next.Records != 1 || time.Since(next.Fixed) > pollEvery {
			t.Fatal(next, err)
		}
	})
}

func TestSearchOfALongLogIsShort(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		a, err := openOrCreate(t.Context(), s.config.Folder)
		s.must(err)
		var h *Head
		for i := range 2500 {
			h = a.successor(h, Round{Cluster: "a", Fixed: time.Unix(int64(i+1), 0)})
			s.must(a.segmentFile(h.Number).create(t.Context(), h, func(io.Writer) error { return nil }))
		}
		requests := 0
		s.memory.SetFault(func(store.Op, string) error { requests++; return nil })
		if h, err := a.find(t.Context(), time.Unix(1000, 5)); err != nil || h.Number != 1000 || requests > 70 {
			t.Errorf("after %d requests: %v, %v", requests, h, err)
		}
	})
}

func TestSegmentLargerThanTheCache(t *testing.T) {
	testenv.Long(t)
	a, err := openOrCreate(t.Context(), store.Dir(t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	value := make([]byte, 1<<20)
	body := store.Compressed(func(blocks io.Writer) error {
		out := wire.NewBlockWriter(blocks)
		for range 17 {
			rand.Read(value)
			_ = out.Item(&wire.Item{Key: []byte("k"), Value: value})
		}
		return out.End()
	})
	if err := a.segmentFile(1).create(t.Context(), a.successor(nil, Round{Cluster: "a"}), body); err != nil {
		t.Fatal(err)
	}
	s, err := a.segmentFile(1).fetch(t.Context())
	if err == nil {
		err = s.Read(t.Context(), s.count)
	}
	if err != nil || s.Records != 17 || s.cached != nil {
		t.Errorf("%v, or it is held in memory", err)
	}
}

// The name of a base shows that the log has been longer.
func TestBaseTellsOfLostSegments(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		s.config.BaseEvery = 5 * time.Second
		s.archived(20 * time.Second)
		kept, err := s.open().Head(t.Context(), s.last().Base.After-1)
		s.must(err)
		for _, name := range s.files("log")[kept.Number:] {
			s.memory.Set("p/log/"+name, nil)
		}
		_, restoring := s.restore(time.Time{})
		_, following := s.open().Next(t.Context(), kept)
		spans, listing := s.spans()
		r := s.start()
		time.Sleep(2 * time.Second)
		for _, err := range []error{restoring, following, listing, r.stop()} {
			wantError(t, err, ErrDamaged, "newest segments are missing")
		}
		if len(spans) == 0 {
			t.Error("what is left is not listed")
		}
		s.wantRestored(kept.Fixed, 0)
	})
}

// A standby that never saw the lost segments takes the archive over at a number that the old archiver has passed.
func TestTakeoverAfterLostSegmentsFences(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		old := s.start()
		s.load(6 * time.Second)
		kept := s.last()
		s.load(3 * time.Second)
		for _, name := range s.files("log")[kept.Number:] {
			s.memory.Set("p/log/"+name, nil)
		}
		_, err := s.open().TakeOver(t.Context(), kept, "b", nil, nil)
		s.must(err)
		s.load(3 * time.Second)
		if old.stop() == nil || !s.last().Takeover {
			t.Errorf("the old archiver has gone on to %+v", s.last())
		}
	})
}
