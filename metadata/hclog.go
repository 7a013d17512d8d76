package metadata

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"

	"github.com/hashicorp/go-hclog"
)

// hclogger lets raft log through slog. Raft logs routine events, such as an unreachable peer, as
// errors, so each level is lowered by one.
type hclogger struct {
	hclog.Logger // does nothing, in the methods that raft does not call
	log          *slog.Logger
}

func newHCLogger(log *slog.Logger) hclogger { return hclogger{hclog.NewNullLogger(), log} }

func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Error:
		return slog.LevelWarn
	case hclog.Warn:
		return slog.LevelInfo
	case hclog.Info:
		return slog.LevelDebug
	}
	return slog.LevelDebug - 4
}

// Log implements hclog.Logger.
func (h hclogger) Log(l hclog.Level, msg string, args ...any) {
	if slices.ContainsFunc(args, isClosed) {
		l = hclog.Info // we closed the connection ourselves
	}
	if !h.log.Enabled(context.Background(), slogLevel(l)) {
		return
	}
	out := slices.Clone(args)
	for i, a := range out {
		if f, ok := a.(hclog.Format); ok {
			out[i] = formatted(f)
		}
		if out[i] == "error" && i%2 == 0 {
			out[i] = "err"
		}
	}
	h.log.Log(context.Background(), slogLevel(l), "raft: "+msg, out...)
}

func isClosed(arg any) bool {
	err, ok := arg.(error)
	return ok && errors.Is(err, net.ErrClosed)
}

// formatted is what hclog.Fmt stands for: a format and its arguments.
func formatted(f hclog.Format) string {
	if len(f) == 0 {
		return ""
	}
	return fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
}

// Trace implements hclog.Logger.
func (h hclogger) Trace(msg string, args ...any) { h.Log(hclog.Trace, msg, args...) }

// Debug implements hclog.Logger.
func (h hclogger) Debug(msg string, args ...any) { h.Log(hclog.Debug, msg, args...) }

// Info implements hclog.Logger.
func (h hclogger) Info(msg string, args ...any) { h.Log(hclog.Info, msg, args...) }

// Warn implements hclog.Logger.
func (h hclogger) Warn(msg string, args ...any) { h.Log(hclog.Warn, msg, args...) }

// Error implements hclog.Logger.
func (h hclogger) Error(msg string, args ...any) { h.Log(hclog.Error, msg, args...) }

// Named implements hclog.Logger. Names are not logged: there is one raft.
func (h hclogger) Named(string) hclog.Logger { return h }

// With implements hclog.Logger.
func (h hclogger) With(args ...any) hclog.Logger { return newHCLogger(h.log.With(args...)) }
