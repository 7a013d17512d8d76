package workflow

import (
	"context"
	"log/slog"
)

// Logger returns the node's logger, with the run's service, key and workflow. It writes a line when the function first
// gets there, and not in later replays. A line can appear twice if its turn did not commit, as in a crash.
func (w *Run) Logger() *slog.Logger {
	if !w.calling() || w.mode != live {
		return slog.New(slog.DiscardHandler)
	}
	if w.logger == nil {
		w.logger = slog.New(onceHandler{w.tx.Logger().With("workflow", w.origin.Workflow).Handler(), w})
	}
	return w.logger
}

// calling reports whether the caller is the function, during its turn.
func (w *Run) calling() bool { return !w.escapes.over.Load() && onOwnGoroutine() }

// noteLogged follows a call of the function.
func (w *Run) noteLogged() {
	if w.logger != nil {
		w.header.Course.Logged = max(w.header.Course.Logged, w.position+1)
	}
}

// onceHandler drops the lines that an earlier turn has written, and those of deferred functions while a wait unwinds.
type onceHandler struct {
	slog.Handler
	run *Run
}

func (h onceHandler) Enabled(ctx context.Context, level slog.Level) bool {
	w := h.run
	if !w.calling() || w.stopped != notStopped {
		return false
	}
	isNew := w.inLocal || w.position >= w.header.Course.Logged
	return isNew && h.Handler.Enabled(ctx, level)
}

func (h onceHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return onceHandler{h.Handler.WithAttrs(attrs), h.run}
}

func (h onceHandler) WithGroup(name string) slog.Handler {
	return onceHandler{h.Handler.WithGroup(name), h.run}
}
