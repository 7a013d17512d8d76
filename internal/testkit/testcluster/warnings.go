package testcluster

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	vnodehost "github.com/ringcore/ringcore/vnodes/host"
)

// warningCatcher is a log handler that keeps the warnings of services, which outlive the node in this way.
type warningCatcher struct{ timeline *timeline }

func (warningCatcher) Enabled(_ context.Context, level slog.Level) bool {
	return level == slog.LevelWarn
}
func (c warningCatcher) WithAttrs([]slog.Attr) slog.Handler { return c }
func (c warningCatcher) WithGroup(string) slog.Handler      { return c }

func (c warningCatcher) Handle(_ context.Context, r slog.Record) error {
	if r.Message != vnodehost.WarningMessage {
		return nil
	}
	attrs := make(map[string]string)
	for a := range r.Attrs {
		attrs[a.Key] = a.Value.String()
	}
	c.timeline.addWarning(attrs["kind"], attrs["text"])
	return nil
}

func (l *timeline) addWarning(kind, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if tell := l.awaited[kind]; tell != nil {
		tell(errors.New(text))
	}
	if !slices.Contains(l.warnings, text) {
		l.warnings = append(l.warnings, text)
	}
}

// FirstWarning returns a context that ends at the next warning of a kind, with its text as the cause. Call it once for
// a kind.
func (c *Cluster) FirstWarning(kind string) context.Context {
	c.timeline.mu.Lock()
	defer c.timeline.mu.Unlock()
	ctx, tell := context.WithCancelCause(context.Background())
	c.timeline.awaited[kind] = tell
	return ctx
}

// Warnings returns what the services have warned of so far, on any node.
func (c *Cluster) Warnings() []string {
	c.timeline.mu.Lock()
	defer c.timeline.mu.Unlock()
	return slices.Clone(c.timeline.warnings)
}
