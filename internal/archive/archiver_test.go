package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func story(t *testing.T, run func(t *testing.T, s *site)) {
	t.Helper()
	bubble.Run(t, func(t *testing.T) { run(t, newSite(t)) })
}

func TestRetentionKeepsEveryMoment(t *testing.T) {
	testenv.Long(t)
	story(t, func(t *testing.T, s *site) {
		s.config.Keep, s.config.BaseEvery = 30*time.Second, 10*time.Second
		s.start()
		s.load(35 * time.Second)
		for range 25 {
			s.load(2 * time.Second)
			s.wantRestored(time.Now().Add(-s.config.Keep), time.Second)
		}
		for ago := time.Duration(0); ago < s.config.Keep; ago += time.Second {
			s.wantRestored(time.Now().Add(-ago), time.Second)
		}
		if segments, parts := len(s.files("log")), len(s.files("base")); segments > 50 || parts > 5*keys {
			t.Errorf("%d segments and %d parts of bases are left", segments, parts)
		}
		spans, err := s.spans()
		s.must(err)
		for _, h := range spans {
			s.wantRestored(h.Base.Time, 0)
			s.wantRestored(h.Fixed, 0)
		}
		_, err = s.restore(spans[0].Base.Time.Add(-time.Millisecond))
		wantError(t, err, ErrNoBase, "memory:/p")
	})
}

// The archiver is killed at each step of the store in turn, or that step fails.
func TestEveryStepMayFail(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	for _, kill := range []bool{true, false} {
		for step, reached := int64(1), true; reached; step++ {
			story(t, func(t *testing.T, s *site) {
				s.config.Every, s.config.Keep, s.config.BaseEvery = 2*time.Second, 4*time.Second, 4*time.Second
				var steps atomic.Int64
				started := make(chan running, 1)
				began := time.Now()
				s.memory.SetFault(func(op store.Op, _ string) error {
					searching := (op == store.OpList || op == store.OpOpen) && time.Since(began) > time.Second
					if searching || steps.Add(1) != step {
						return nil
					}
					if kill {
						(<-started).kill()
					}
					return errors.New("the store fails")
				})
				first := s.start()
				started <- first
				s.load(22 * time.Second)
				s.memory.SetFault(nil)
				if reached = steps.Load() >= step; kill {
					s.must(first.stop())
					if spans, err := spansIfAny(s); err != nil {
						t.Fatal(err)
					} else if len(spans) > 0 {
						s.wantRestored(spans[0].Base.Time, 0)
					}
					first = s.start()
				}
				s.load(16 * time.Second)
				s.must(first.stop())
				s.wantRestored(time.Now(), 2*time.Second)
				s.wantRestored(time.Now().Add(-s.config.Keep), 2*time.Second)
				if parts := s.files("base"); len(parts) > 3*keys {
					t.Errorf("kill %t at step %d leaves %v", kill, step, parts)
				}
			})
			if !reached && step < 50 {
				t.Errorf("only %d steps", step)
			}
		}
	}
}

func spansIfAny(s *site) ([]*Head, error) {
	if s.memory.Get("p/"+labelName) == nil {
		return nil, nil
	}
	return s.spans()
}

func TestAtRestOnlyHeartbeatsAreWritten(t *testing.T) {
	testenv.Long(t)
	story(t, func(t *testing.T, s *site) {
		s.config.Keep = time.Minute
		s.start()
		s.load(5 * time.Second)
		time.Sleep(3 * time.Minute)
		var created atomic.Int64
		s.memory.SetFault(func(op store.Op, _ string) error {
			if op == store.OpCreate {
				created.Add(1)
			}
			return nil
		})
		time.Sleep(10 * Heartbeat)
		if size := len(s.memory.Get("p/log/" + segmentName(s.last().Number))); created.Load() != 10 || size > 600 {
			t.Errorf("%d files of %d bytes", created.Load(), size)
		}
		s.wantRestored(time.Now(), 0)
	})
}

// wantRestoredFromOneBase checks that the present state is restored, and that the archive has no second base.
func (s *site) wantRestoredFromOneBase() {
	s.t.Helper()
	s.wantRestored(time.Now(), time.Second)
	if parts := s.files("base"); len(parts) != keys {
		s.t.Errorf("the bases have %v", parts)
	}
}

func TestLaterArchiverWins(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		first := s.start()
		s.load(1500 * time.Millisecond) // its base is under way
		second := s.start()
		s.load(8 * time.Second)
		wantError(t, first.stop(), ErrConflict, "a later archiver")
		s.must(second.stop())
		s.wantRestoredFromOneBase()
	})
}

func TestTakeoverFencesTheOldPrimary(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		old := s.start()
		s.load(6 * time.Second)
		a, behind := s.open(), s.last()
		s.load(2 * time.Second)
		_, err := a.TakeOver(t.Context(), behind, "b", nil, nil)
		wantError(t, err, ErrConflict, "cluster a has appended")
		last := s.last()
		for range 2 {
			h, err := a.TakeOver(t.Context(), last, "b", nil, nil)
			if err != nil || h.Number != last.Number+1 {
				t.Fatal(h, err)
			}
		}
		_, err = a.TakeOver(t.Context(), last, "c", nil, nil)
		wantError(t, err, ErrConflict, "cluster b has appended")
		s.load(2 * time.Second)
		wantError(t, old.stop(), ErrFenced, "cluster b")
		wantError(t, s.start().wait(), ErrFenced, "this is a")
		if h := s.last(); h.Number != last.Number+1 {
			t.Errorf("segment %d follows the takeover", h.Number)
		}
	})
}

// Both sites run their archivers all the time, and the archive needs no second base.
func TestSwitchOverAndBack(t *testing.T) {
	story(t, func(t *testing.T, a *site) {
		b := newSite(t)
		b.id, b.standby, b.config.Folder = "b", true, a.config.Folder
		runs := []running{b.start(), a.start()}
		for _, from := range [][2]*site{{a, b}, {b, a}} {
			from, to := from[0], from[1]
			from.load(2 * time.Second) // the first base ends after the demotion
			from.locked(func() { from.standby = true })
			time.Sleep(5 * time.Second)
			last := from.last()
			if !last.End || last.Base == nil {
				t.Fatalf("the archive ends with %+v", last)
			}
			_, err := to.open().TakeOver(t.Context(), last, to.id, nil, from.position())
			to.must(err)
			to.locked(func() { to.standby, to.writes = false, from.writes })
		}
		a.load(3 * time.Second)
		a.must(errors.Join(runs[0].stop(), runs[1].stop()))
		a.wantRestoredFromOneBase()
	})
}

func TestStartingOverKeepsWhatWas(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		first := s.start()
		s.load(6 * time.Second)
		s.must(first.stop())
		before := s.last()
		s.load(3 * time.Second)
		s.oldest = len(s.writes)
		s.start()
		s.load(2 * time.Second)
		_, err := s.restore(time.Now())
		wantError(t, err, ErrNoBase, "no base")
		s.load(5 * time.Second)
		s.wantRestored(time.Now(), time.Second)
		s.wantRestored(before.Fixed, 0)
		_, err = s.restore(before.Fixed.Add(2 * time.Second))
		wantError(t, err, ErrStartOver, "missing")
		_, err = s.open().Next(t.Context(), before)
		wantError(t, err, ErrStartOver, "missing")
		if spans, err := s.spans(); len(spans) != 2 || spans[0].Number != before.Number {
			t.Error(spans, err)
		}
	})
}

// overwriting is a store that ignores If-None-Match.
type overwriting struct{ *store.Memory }

func (o overwriting) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	o.Set(name, nil)
	return o.Memory.Create(ctx, name, write)
}

func TestUnfitFoldersAreRefused(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		s.config.Folder.Store = overwriting{s.memory}
		wantError(t, s.start().wait(), store.ErrUnsuitable, "If-None-Match")
		if log := s.files("log"); len(log) > 0 {
			t.Errorf("it has written %v", log)
		}
		s.memory.Set("q/manifest.json", []byte("{}"))
		s.config.Folder = store.Folder{Store: s.memory, Path: "q"}
		wantError(t, s.start().wait(), ErrNoArchive, "not empty")
	})
}

// A full or read-only store ends an archiver that has not worked yet. One that has waits for it.
func TestStoreThatTakesNothing(t *testing.T) {
	for _, cause := range []error{store.ErrFull, fs.ErrPermission} {
		story(t, func(t *testing.T, s *site) {
			refuse := func(op store.Op, _ string) error {
				if op == store.OpCreate {
					return cause
				}
				return nil
			}
			s.config.Fatal = func(err error) bool { return errors.Is(err, cause) }
			s.memory.SetFault(refuse)
			wantError(t, s.start().wait(), cause, "write memory:/p/")
			s.memory.SetFault(nil)
			r := s.start()
			s.load(5 * time.Second)
			s.memory.SetFault(refuse)
			s.load(20 * time.Second)
			s.memory.SetFault(nil)
			s.load(4 * time.Second)
			s.must(r.stop())
			s.wantRestored(time.Now(), time.Second)
		})
	}
}

func TestUsersLastAsLongAsTheirMoments(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		var version atomic.Int64
		s.config.Keep = 10 * time.Second
		s.config.Users = func(context.Context) (json.RawMessage, error) { return fmt.Append(nil, version.Load()), nil }
		s.start()
		s.load(40 * time.Second)
		before := time.Now()
		version.Store(1)
		time.Sleep(5 * time.Second)
		for at, want := range map[time.Time]string{before: "0", time.Now(): "1"} {
			p, err := s.restore(at)
			s.must(err)
			if users, err := s.open().Users(t.Context(), p.To); string(users) != want {
				t.Errorf("got %s, %v; want %s", users, err, want)
			}
		}
	})
}

func TestFailedBasesLeaveNothing(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		s.memory.SetFault(func(op store.Op, name string) error {
			if op == store.OpCreate && strings.HasPrefix(name, "p/base/") && path.Base(name) == "000003.seg" {
				return errors.New("the store fails")
			}
			return nil
		})
		s.start()
		time.Sleep(2 * time.Minute)
		s.memory.SetFault(nil)
		time.Sleep(time.Minute)
		s.wantRestored(time.Now(), 0)
		if parts := s.files("base"); len(parts) != keys {
			t.Errorf("the bases have %v", parts)
		}
	})
}

func TestRemovedArchiveIsNoticed(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		r := s.start()
		s.load(5 * time.Second)
		for _, name := range s.files("") {
			s.memory.Set("p/"+name, nil)
		}
		s.load(2 * time.Second)
		wantError(t, r.stop(), ErrNoArchive, "memory:/p")
	})
}

func TestBaseWithoutRoomIsReportedAtOnce(t *testing.T) {
	story(t, func(t *testing.T, s *site) {
		var log strings.Builder
		s.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		s.memory.SetFault(func(op store.Op, name string) error {
			if op == store.OpCreate && strings.HasPrefix(name, "p/base/") {
				return store.ErrFull
			}
			return nil
		})
		if s.archived(3 * time.Second); !strings.Contains(log.String(), store.ErrFull.Error()) {
			t.Errorf("it says:\n%s", &log)
		}
	})
}
