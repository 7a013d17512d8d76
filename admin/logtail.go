package admin

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Bounds of what a LogTail keeps.
const (
	tailEntries  = 1000
	tailText     = 4 << 10 // bytes of one attribute's value, or a message: the rest is dropped
	tailAttrs    = 32      // attributes per entry
	ellipsis     = "…"
	tailMinLevel = slog.LevelInfo
)

// LogEntry is one line of a node's log.
type LogEntry struct {
	Seq     uint64    `json:"seq"` // counts from 1 since the node's start
	Time    time.Time `json:"time"`
	Level   string    `json:"level"` // DEBUG, INFO, WARN or ERROR
	Message string    `json:"message"`
	Attrs   []LogAttr `json:"attrs"` // in the order in which they were given
}

// LogAttr is one attribute of a LogEntry.
type LogAttr struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// LogTail keeps the latest log entries for remote readers. It starts no goroutine that outlives its
// reader's context.
type LogTail struct {
	mu   sync.Mutex // held to add an entry or a reader, never while anything is written
	ring []LogEntry // the latest; entry Seq is at (Seq - 1) % tailEntries
	last uint64     // Seq of the newest; 0 before the first
	live fanOut[LogEntry]
}

// Handler wraps next. It keeps the entries at level Info or above, and any others that next
// enables.
func (t *LogTail) Handler(next slog.Handler) slog.Handler { return &tailHandler{tail: t, next: next} }

// Follow returns the entries after since that are still kept, and a channel of those that
// follow. The channel is closed when ctx ends, or when its reader lags.
func (t *LogTail) Follow(ctx context.Context, since uint64) ([]LogEntry, <-chan LogEntry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if since > t.last {
		since = 0 // the number is from before a restart
	}
	return t.after(since), t.live.subscribe(ctx)
}

// Last returns the newest n entries, oldest first.
func (t *LogTail) Last(n int) []LogEntry {
	t.mu.Lock()
	defer t.mu.Unlock()
	entries := t.after(t.last - min(uint64(n), t.last))
	for i := range entries {
		entries[i].Attrs = orEmpty(entries[i].Attrs)
	}
	return entries
}

// after returns the entries that follow since. The caller holds mu.
func (t *LogTail) after(since uint64) (kept []LogEntry) {
	for seq := max(since, t.last-uint64(len(t.ring))) + 1; seq <= t.last; seq++ {
		kept = append(kept, t.ring[(seq-1)%tailEntries])
	}
	return kept
}

func (t *LogTail) add(e LogEntry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last++
	e.Seq = t.last
	if len(t.ring) < tailEntries {
		t.ring = append(t.ring, e)
	} else {
		t.ring[(e.Seq-1)%tailEntries] = e
	}
	t.live.publish(e)
}

// tailHandler is the slog.Handler that feeds a LogTail.
type tailHandler struct {
	tail  *LogTail
	next  slog.Handler
	attrs []LogAttr
	group string // the prefix of attributes' keys
}

// Enabled implements slog.Handler.
func (h *tailHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= tailMinLevel || h.next.Enabled(ctx, l)
}

// Handle implements slog.Handler.
func (h *tailHandler) Handle(ctx context.Context, r slog.Record) error {
	e := LogEntry{Time: r.Time, Level: r.Level.String(), Message: truncate(r.Message), Attrs: slices.Clone(h.attrs)}
	r.Attrs(func(a slog.Attr) bool {
		e.Attrs = appendAttr(e.Attrs, h.group, a)
		return true
	})
	h.tail.add(e)
	if !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h *tailHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	to := &tailHandler{h.tail, h.next.WithAttrs(attrs), slices.Clone(h.attrs), h.group}
	for _, a := range attrs {
		to.attrs = appendAttr(to.attrs, h.group, a)
	}
	return to
}

// WithGroup implements slog.Handler.
func (h *tailHandler) WithGroup(name string) slog.Handler {
	group := h.group
	if name != "" {
		group += name + "."
	}
	return &tailHandler{h.tail, h.next.WithGroup(name), h.attrs, group}
}

// appendAttr adds a, and what is in it if it is a group.
func appendAttr(to []LogAttr, group string, a slog.Attr) []LogAttr {
	v := a.Value.Resolve()
	if v.Kind() == slog.KindGroup {
		if a.Key != "" {
			group += a.Key + "."
		}
		for _, x := range v.Group() {
			to = appendAttr(to, group, x)
		}
		return to
	}
	if len(to) >= tailAttrs || a.Equal(slog.Attr{}) {
		return to
	}
	return append(to, LogAttr{group + a.Key, truncate(v.String())})
}

func truncate(s string) string {
	if len(s) <= tailText {
		return s
	}
	return s[:tailText] + ellipsis
}

// Logs streams the node's log.
type Logs interface {
	// Logs is LogTail.Follow of the node's log.
	Logs(ctx context.Context, since uint64) ([]LogEntry, <-chan LogEntry)
}

// getLogs streams the retained entries, then new ones, as server-sent events. A reconnecting client
// resumes with Last-Event-ID.
func (a *api) getLogs(w http.ResponseWriter, r *http.Request) {
	since, _ := strconv.ParseUint(r.Header.Get("Last-Event-ID"), 10, 64) // missing or malformed: 0, for all entries
	a.serveStream(w, r, func(s stream) error {
		kept, more := a.node.Logs(s.ctx, since)
		return relay(s, kept, more, func(e LogEntry) error {
			e.Attrs = orEmpty(e.Attrs)
			return s.event(fmt.Sprintf("id: %d\nevent: log", e.Seq), e)
		})
	})
}
