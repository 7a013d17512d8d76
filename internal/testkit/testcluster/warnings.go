package testcluster

import (
	"context"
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
	for a := range r.Attrs {
		if a.Key == "text" {
			c.timeline.addWarning(a.Value.String())
		}
	}
	return nil
}

func (l *timeline) addWarning(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.warnings, text) {
		l.warnings = append(l.warnings, text)
	}
}

// Warnings returns what the services have warned of so far, on any node.
func (c *Cluster) Warnings() []string {
	c.timeline.mu.Lock()
	defer c.timeline.mu.Unlock()
	return slices.Clone(c.timeline.warnings)
}
