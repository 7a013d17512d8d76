package node

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"

	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/metadata/ring"
)

// nodeIDs matches possible node IDs in text.
var nodeIDs = regexp.MustCompile(`\b[0-9a-f]{16}\b`)

// alternateKeys renames attributes that collide with an entry's own node and time keys.
var alternateKeys = map[string]string{"node": "peer", "time": "elapsed"}

// logger returns the logger shared by the node's components.
func (n *Node) logger(to slog.Handler) *slog.Logger {
	name := func(id string) string {
		if c := n.core.Load(); c != nil {
			return c.name(ring.NodeID(id))
		}
		return id
	}
	return slog.New(newLogHandler(to, name)).With("node", n.cfg.Name)
}

// logHandler replaces member IDs with names. It also makes keys unique, because JSON parsers drop
// duplicates.
type logHandler struct {
	slog.Handler
	name  func(id string) string // a member's name, or id itself if unknown
	taken []slog.Attr            // attributes whose keys are in use
}

func newLogHandler(next slog.Handler, name func(id string) string) slog.Handler {
	return &logHandler{next, name, []slog.Attr{{Key: slog.TimeKey}, {Key: slog.LevelKey}, {Key: slog.MessageKey}, {Key: slog.SourceKey}}}
}

// Handle implements slog.Handler.
func (h *logHandler) Handle(ctx context.Context, r slog.Record) error {
	to := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	attrs := make([]slog.Attr, 0, r.NumAttrs())
	r.Attrs(func(a slog.Attr) bool {
		attrs = append(attrs, a)
		return true
	})
	to.AddAttrs(h.readable(attrs)...)
	return h.Handler.Handle(ctx, to)
}

// WithAttrs implements slog.Handler.
func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	attrs = h.readable(attrs)
	return &logHandler{h.Handler.WithAttrs(attrs), h.name, slices.Concat(h.taken, attrs)}
}

// WithGroup implements slog.Handler. Each group has its own key namespace.
func (h *logHandler) WithGroup(name string) slog.Handler {
	if name == "" {
		return h
	}
	return &logHandler{h.Handler.WithGroup(name), h.name, nil}
}

// readable returns attrs with names in place of IDs, unique keys, and repeated attributes dropped.
func (h *logHandler) readable(attrs []slog.Attr) []slog.Attr {
	taken := slices.Clip(h.taken)
	for _, a := range attrs {
		a.Value = h.named(a.Value)
		said := func(x slog.Attr) bool {
			return x.Key == a.Key && x.Value.Kind() == slog.KindString && a.Value.Kind() == slog.KindString && x.Value.String() == a.Value.String()
		}
		if slices.ContainsFunc(taken, said) {
			continue
		}
		has := func(x slog.Attr) bool { return x.Key == a.Key }
		if other := alternateKeys[a.Key]; other != "" && slices.ContainsFunc(taken, has) {
			a.Key = other
		}
		for key, n := a.Key, 2; slices.ContainsFunc(taken, has); n++ {
			a.Key = fmt.Sprint(key, "_", n)
		}
		taken = append(taken, a)
	}
	return taken[len(h.taken):]
}

// named replaces member IDs in v and redacts tokens. If v has neither, it is returned unchanged.
func (h *logHandler) named(v slog.Value) slog.Value {
	v = v.Resolve()
	if v.Kind() != slog.KindString && v.Kind() != slog.KindAny {
		return v
	}
	text := fmt.Sprintf("%+v", v.Any())
	if with := nodeIDs.ReplaceAllStringFunc(auth.Redact(text), h.name); with != text {
		return slog.StringValue(with)
	}
	return v
}
