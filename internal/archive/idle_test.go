package archive

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func longStory(t *testing.T, run func(t *testing.T, s *site)) {
	t.Helper()
	bubble.RunWith(t, bubble.Options{Limit: 48 * time.Hour}, func(t *testing.T) { run(t, newSite(t)) })
}

// idleFor archives a few writes, and then lets d pass. Empty rounds make no requests, so it saves most of them.
func (s *site) idleFor(d time.Duration) {
	s.config.Every = Heartbeat / 3
	s.start()
	s.load(time.Minute)
	time.Sleep(d)
}

// docs/operate/backups.md has these numbers.
func TestIdleArchiverMakesFewRequests(t *testing.T) {
	testenv.Long(t)
	longStory(t, func(t *testing.T, s *site) {
		s.idleFor(time.Hour)
		var requests, writes, listings atomic.Int64
		s.memory.SetFault(func(op store.Op, _ string) error {
			if op == store.OpCreated {
				writes.Add(1)
				return nil
			}
			if op == store.OpList {
				listings.Add(1)
			}
			requests.Add(1)
			return nil
		})
		time.Sleep(24 * time.Hour)
		t.Logf("%d requests in a day, with %d writes and %d listings", requests.Load(), writes.Load(), listings.Load())
		if requests.Load() > 7700 {
			t.Error("want at most 7,700")
		}
	})
}

func TestIdleArchiverMendsWhatIsLost(t *testing.T) {
	testenv.Long(t)
	part := func(s *site) string { return "p/base/" + s.files("base")[1] }
	segment := func(*site) string { return "p/log/" + segmentName(3) }
	for name, c := range map[string]struct {
		file       func(*site) string
		load, wait time.Duration
	}{
		"part":                  {part, 0, 11 * time.Minute},
		"segment":               {segment, 0, 6 * time.Hour},
		"segment, then a write": {segment, time.Second, 90 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			longStory(t, func(t *testing.T, s *site) {
				s.idleFor(30 * time.Minute)
				s.memory.Set(c.file(s), nil)
				s.load(c.load)
				time.Sleep(c.wait)
				s.wantRestored(time.Now(), Heartbeat)
			})
		})
	}
}
