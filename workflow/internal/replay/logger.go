package replay

import (
	"context"
	"log/slog"
	"slices"
)

// Logger is workflow.Run.Logger.
func (r *Replay) Logger() *slog.Logger {
	if !r.calling() || r.Mode != Live {
		return slog.New(slog.DiscardHandler)
	}
	if r.logger == nil {
		r.logger = slog.New(onceHandler{r, r.handlerOfTurn})
	}
	return r.logger
}

// handlerOfTurn returns the log handler of the present turn (the command that advances the run). A function that stays
// in memory keeps its logger over many turns, and each line must name the method and trace of the present one.
func (r *Replay) handlerOfTurn() slog.Handler {
	if r.turnHandler == nil {
		r.turnHandler = r.Tx.Logger().With("workflow", r.Origin.Workflow, "execution", r.Origin.Execution(r.Header)).Handler()
	}
	return r.turnHandler
}

// calling reports whether the caller is the function, during its turn.
func (r *Replay) calling() bool { return !r.escapes.over.Load() && onOwnGoroutine() }

// noteLogged records how far this call of the function has come, so that later replays do not log its lines again.
func (r *Replay) noteLogged() {
	r.turnHandler = nil
	if r.logger != nil {
		r.Header.Course.NoteLogged(r.position)
	}
}

// onceHandler drops the log lines that an earlier call of the function has already written. It also drops the lines of
// deferred calls that run only because the function is being interrupted at a wait.
type onceHandler struct {
	run   *Replay
	inner func() slog.Handler // only during a turn
}

func (h onceHandler) Enabled(ctx context.Context, level slog.Level) bool {
	r := h.run
	if !r.calling() || r.Stopped != NotStopped || r.branches != nil && r.branches.dropping {
		return false
	}
	isNew := r.callback == inLocal || r.position >= r.Header.Course.Logged
	return isNew && h.inner().Enabled(ctx, level)
}

func (h onceHandler) Handle(ctx context.Context, line slog.Record) error {
	if !h.run.calling() {
		return nil
	}
	return h.inner().Handle(ctx, line)
}

func (h onceHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return onceHandler{h.run, func() slog.Handler { return h.inner().WithAttrs(slices.Clone(attrs)) }}
}

func (h onceHandler) WithGroup(name string) slog.Handler {
	return onceHandler{h.run, func() slog.Handler { return h.inner().WithGroup(name) }}
}
