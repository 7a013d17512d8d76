package archive

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// rewrite changes the head of segment n.
func (s *site) rewrite(n uint64, change func(*Head)) {
	s.t.Helper()
	f := s.open().segmentFile(n)
	segment, err := f.fetch(s.t.Context())
	s.must(err)
	change(&segment.Head)
	s.memory.Set("p/log/"+f.name, nil)
	s.must(f.create(s.t.Context(), &segment.Head, func(w io.Writer) error {
		_, err := w.Write(segment.cached)
		return err
	}))
}

func TestArchiverMendsWhatIsLost(t *testing.T) {
	testenv.Long(t)
	part := func(s *site) string { return "p/base/" + s.files("base")[1] }
	segment := func(*site) string { return "p/log/" + segmentName(7) }
	remove := func([]byte) []byte { return nil }
	cut := func(b []byte) []byte { return b[:len(b)-1] }
	flip := func(b []byte) []byte { return append(bytes.Clone(b[:len(b)-1]), b[len(b)-1]^1) }
	for name, c := range map[string]struct {
		file    func(*site) string
		change  func([]byte) []byte
		restart bool
	}{
		"lost part":              {part, remove, false},
		"cut part":               {part, cut, false},
		"changed part":           {part, flip, true},
		"lost segment":           {segment, remove, false},
		"changed segment":        {segment, flip, true},
		"lost first segment":     {func(*site) string { return "p/log/" + segmentName(1) }, remove, true},
		"lost label":             {func(*site) string { return "p/" + labelName }, remove, false},
		"lost label, at a start": {func(*site) string { return "p/" + labelName }, remove, true},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(t *testing.T, s *site) {
				r := s.start()
				s.load(10 * time.Second)
				id := s.open().ID
				s.locked(func() { s.archive = id })
				if c.restart {
					s.must(r.stop())
				}
				file := c.file(s)
				s.memory.Set(file, c.change(s.memory.Get(file)))
				if c.restart {
					r = s.start()
				}
				time.Sleep(40 * time.Second)
				s.load(2 * time.Second)
				s.must(r.stop())
				s.wantRestored(time.Now(), time.Second)
				if lost := file != "p/"+labelName; s.condition.Unrestorable != "" || (s.condition.Gap != "") != lost || s.last().Base.Mends != lost {
					t.Errorf("the cluster is told %+v, and the base is %+v", s.condition, s.last().Base)
				}
			})
		})
	}
}

func TestBaseIsWhatItsHeadSays(t *testing.T) {
	for name, change := range map[string]func(*Base){
		"no parts":      func(b *Base) { b.Parts = 0 },
		"nothing":       func(b *Base) { b.Parts, b.Records = 0, 0 },
		"fewer parts":   func(b *Base) { b.Parts-- },
		"more records":  func(b *Base) { b.Records++ },
		"a later start": func(b *Base) { b.After++ },
	} {
		story(t, func(t *testing.T, s *site) {
			s.load(4 * time.Second)
			s.archived(6 * time.Second)
			s.rewrite(s.last().Number, func(h *Head) { change(h.Base) })
			a := s.open()
			p, err := a.Plan(t.Context(), time.Time{})
			if err == nil {
				err = a.Verify(t.Context(), p, nil)
			}
			if !errors.Is(err, ErrDamaged) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestSurveyEndsASpanAtAHole(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		s.archived(12 * time.Second)
		s.memory.Set("p/log/"+segmentName(8), nil)
		s.memory.Set("p/log/"+segmentName(9), []byte{})
		survey, err := s.open().Survey(t.Context())
		s.must(err)
		wantError(t, survey.Broken(), ErrDamaged, "segment 8")
		if len(survey.Spans) != 1 || survey.Spans[0].End.Number != 7 {
			t.Errorf("%+v", survey)
		}
	})
}

// The second time, the heads are as the first releases wrote them.
func TestGapsDivideStretches(t *testing.T) {
	for _, old := range []bool{false, true} {
		story(t, func(t *testing.T, s *site) {
			r := s.start()
			s.load(6 * time.Second)
			time.Sleep(10 * time.Second)
			idle := time.Now()
			time.Sleep(10 * time.Second)
			s.load(3 * time.Second)
			s.must(r.stop())
			s.load(5 * time.Second)
			inGap := time.Now()
			r = s.start()
			time.Sleep(3 * time.Second)
			s.must(r.stop())
			time.Sleep(5 * time.Second) // nobody writes, so this is no gap
			stopped := time.Now()
			time.Sleep(5 * time.Second)
			s.start()
			time.Sleep(3 * time.Second)
			for n := uint64(1); old && n <= s.last().Number; n++ {
				s.rewrite(n, func(h *Head) { h.Pace = Pace{} })
			}

			a := s.open()
			_, err := a.PlanAt(t.Context(), idle, nil)
			s.must(err)
			if _, err := a.PlanAt(t.Context(), inGap.Add(-2*time.Second), nil); !errors.As(err, new(*GapError)) {
				t.Errorf("in the gap: %v", err)
			}
			_, err = a.PlanAt(t.Context(), stopped, nil)
			s.must(err)
			stretches, err := a.Stretches(t.Context(), s.last())
			s.must(err)
			p, err := a.PlanOf(t.Context(), s.last())
			s.must(err)
			var read atomic.Int64
			s.must(a.Verify(t.Context(), p, func(_, records, _ int64) { read.Add(records) }))
			if len(stretches) != 2 || stretches[1].Records != read.Load() {
				t.Errorf("a restore reads %d records of %+v", read.Load(), stretches)
			}
			_, err = a.PlanAt(t.Context(), time.Now(), func(time.Duration) {}) // it waits for the heartbeat
			s.must(err)
		})
	}
}

func TestOutageOfTheStoreLeavesAGap(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		r := s.start()
		s.load(6 * time.Second)
		s.memory.SetFault(func(store.Op, string) error { return errors.New("the store is down") })
		s.load(15 * time.Second)
		s.memory.SetFault(nil)
		s.load(5 * time.Second)
		s.must(r.stop())
		stretches, err := s.open().Stretches(t.Context(), s.last())
		if len(stretches) != 2 || s.condition.Gap == "" {
			t.Errorf("%+v, %v; the cluster is told %+v", stretches, err, s.condition)
		}
	})
}

func TestRoundNeedsNoTemporaryDirectory(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	t.Setenv("TMPDIR", missing)
	t.Setenv("TMP", missing) // on Windows
	story(t, func(t *testing.T, s *site) {
		s.config.spoolMemory = 1
		s.archived(12 * time.Second)
		s.wantRestored(time.Now(), 3*time.Second)
		if left := s.files("pending"); len(left) > 0 {
			t.Errorf("it leaves %v", left)
		}
	})
}
