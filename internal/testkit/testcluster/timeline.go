package testcluster

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

const (
	keptLines    = 100_000 // log lines kept; the oldest half goes when there are more
	printedLines = 60      // lines of the test's own that a failure prints
)

// timeline is what the test did and the nodes logged, in one order.
type timeline struct {
	began time.Time
	live  bool // lines also go to stderr
	level slog.Level

	mu      sync.Mutex
	events  []string // what the test has logged
	lines   []string // what the test and the nodes have logged
	stopped bool

	warnings []string                           // of services, each once
	awaited  map[string]context.CancelCauseFunc // by the kind of warning; see FirstWarning
}

func newTimeline() *timeline {
	l := &timeline{began: time.Now(), awaited: make(map[string]context.CancelCauseFunc)}
	l.live = l.level.UnmarshalText([]byte(os.Getenv("RINGCORE_TEST_LOG"))) == nil
	return l
}

func (l *timeline) event(text string) { l.add("== "+text, true) }

func (l *timeline) add(text string, own bool) {
	line := fmt.Sprintf("%10.4f %s", time.Since(l.began).Seconds(), text)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return
	}
	if l.live {
		fmt.Fprintln(os.Stderr, line)
	}
	if own {
		l.events = append(l.events, line)
	}
	l.lines = append(l.lines, line)
	if len(l.lines) > keptLines {
		l.lines = slices.Delete(l.lines, 0, keptLines/2)
	}
}

func (l *timeline) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
}

// logger returns the logger of one process. It writes to the timeline, and to also if that is not nil. After mute it writes
// nothing: the goroutines of a killed process go on for a while, and meet errors that a real one would not live to see.
func (l *timeline) logger(also *slog.Logger) (_ *slog.Logger, mute func()) {
	var h slog.Handler = slog.NewTextHandler(nodeLog{l}, &slog.HandlerOptions{Level: l.level, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})
	h = slog.NewMultiHandler(h, warningCatcher{l})
	if also != nil {
		h = slog.NewMultiHandler(h, also.Handler())
	}
	muted := new(atomic.Bool)
	return slog.New(mutingHandler{h, muted}), func() { muted.Store(true) }
}

// mutingHandler drops all records once muted is set.
type mutingHandler struct {
	slog.Handler
	muted *atomic.Bool
}

func (h mutingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return mutingHandler{h.Handler.WithAttrs(attrs), h.muted}
}

func (h mutingHandler) WithGroup(name string) slog.Handler {
	return mutingHandler{h.Handler.WithGroup(name), h.muted}
}

func (h mutingHandler) Handle(ctx context.Context, r slog.Record) error {
	if h.muted.Load() {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// nodeLog adds a node's lines to the timeline.
type nodeLog struct{ timeline *timeline }

func (w nodeLog) Write(line []byte) (int, error) {
	w.timeline.add(strings.TrimSuffix(string(line), "\n"), false)
	return len(line), nil
}

// report returns the last of the test's own lines, and keeps all in a file.
func (l *timeline) report(seed uint64) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.events[max(0, len(l.events)-printedLines):]
	file := bubble.Keep("timeline", strings.Join(l.lines, "\n")+"\n")
	return fmt.Sprintf("seed %d (RINGCORE_SIM_SEED); the timeline ends, in seconds:\n%s\nall of it, with the nodes' logs: %s",
		seed, strings.Join(last, "\n"), file)
}
