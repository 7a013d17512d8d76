package ringcoretest

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// lateReplays finds workflows that compare time.Now with a distant time, which Skip does not show. It is a slog.Handler:
// under replayCapability each turn logs, under its workflow's name, a function that replays it without a cluster.
type lateReplays struct {
	mu    sync.Mutex
	turns []slog.Attr

	resident atomic.Bool // a turn has logged that its function stays in memory
}

func (l *lateReplays) option(s *testcluster.Spec) {
	var h slog.Handler = l
	if s.Logger != nil {
		h = slog.NewMultiHandler(l, s.Logger.Handler())
	}
	s.Logger = slog.New(h)
}

func (*lateReplays) Enabled(_ context.Context, level slog.Level) bool {
	return level == slog.LevelDebug
}

func (l *lateReplays) WithAttrs([]slog.Attr) slog.Handler { return l }

func (l *lateReplays) WithGroup(string) slog.Handler { return l }

func (l *lateReplays) Handle(_ context.Context, r slog.Record) error {
	if r.Message == residentCapability {
		l.resident.Store(true)
	}
	if r.Message != replayCapability {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for turn := range r.Attrs {
		l.turns = append(l.turns, turn)
	}
	return nil
}

// run replays the turns, after their cluster has stopped.
func (l *lateReplays) run(t *testing.T) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(mostSkipped)
		for _, turn := range l.turns {
			replay := turn.Value.Any().(func() error)
			if err := replay(); err != nil {
				t.Fatalf("a run of %s goes another way when it is replayed years later: %v. Use w.Now instead of time.Now, and no variable outside the function", turn.Key, err)
			}
		}
	})
}
