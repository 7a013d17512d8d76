package replay

import (
	"context"
	"log/slog"
)

// Logger is workflow.Run.Logger.
func (r *Replay) Logger() *slog.Logger {
	if !r.calling() || r.Mode != Live {
		return slog.New(slog.DiscardHandler)
	}
	if r.logger == nil {
		r.logger = slog.New(onceHandler{r.Tx.Logger().With("workflow", r.Origin.Workflow).Handler(), r})
	}
	return r.logger
}

// calling reports whether the caller is the function, during its turn.
func (r *Replay) calling() bool { return !r.escapes.over.Load() && onOwnGoroutine() }

// noteLogged follows a call of the function.
func (r *Replay) noteLogged() {
	if r.logger != nil {
		r.Header.Course.NoteLogged(r.position)
	}
}

// onceHandler drops the lines that an earlier turn has written, and those of deferred functions while a wait unwinds.
type onceHandler struct {
	slog.Handler
	run *Replay
}

func (h onceHandler) Enabled(ctx context.Context, level slog.Level) bool {
	r := h.run
	if !r.calling() || r.Stopped != NotStopped {
		return false
	}
	isNew := r.inLocal || r.position >= r.Header.Course.Logged
	return isNew && h.Handler.Enabled(ctx, level)
}

func (h onceHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return onceHandler{h.Handler.WithAttrs(attrs), h.run}
}

func (h onceHandler) WithGroup(name string) slog.Handler {
	return onceHandler{h.Handler.WithGroup(name), h.run}
}
