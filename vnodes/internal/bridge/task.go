package bridge

import "context"

type warnKey struct{}

// WithWarn returns the context of a task, whose warnings go to warn.
func WithWarn(ctx context.Context, warn func(Warning)) context.Context {
	return context.WithValue(ctx, warnKey{}, warn)
}

// Warn raises a warning of the task that ctx belongs to, if any.
func Warn(ctx context.Context, w Warning) {
	if warn, ok := ctx.Value(warnKey{}).(func(Warning)); ok {
		warn(w)
	}
}
