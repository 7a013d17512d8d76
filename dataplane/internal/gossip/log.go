package gossip

import (
	"context"
	"log"
	"log/slog"
	"strings"
	"time"

	"golang.org/x/time/rate"
)

// logRate bounds the lines a second that memberlist may log; one sick node
// makes all others complain.
const logRate = 10

// memberlistLogger passes memberlist's lines on to l, and all of them, without their level, to observe.
func memberlistLogger(l *slog.Logger, observe func(text string)) *log.Logger {
	return log.New(&logBridge{log: l, observe: observe, limit: rate.NewLimiter(logRate, 5*logRate)}, "", 0)
}

// logBridge writes lines such as "[WARN] memberlist: text" to an slog.Logger, one level lower
// than they claim: gossip is a hint, and its problems are transient or reported elsewhere.
type logBridge struct {
	log     *slog.Logger
	observe func(text string)
	limit   *rate.Limiter
}

// Write takes one line. It may be called from any goroutine, and does not fail.
func (b *logBridge) Write(line []byte) (int, error) {
	level, text := parseLogLine(string(line))
	b.observe(text)
	ctx := context.Background()
	if b.log.Enabled(ctx, level) && b.limit.AllowN(time.Now(), 1) {
		b.log.Log(ctx, level, "gossip says", "text", text)
	}
	return len(line), nil
}

func parseLogLine(line string) (slog.Level, string) {
	tag, text, found := strings.Cut(strings.TrimSpace(line), " ")
	if !found || !strings.HasPrefix(tag, "[") {
		return slog.LevelInfo, strings.TrimSpace(line)
	}
	level := slog.LevelDebug
	switch tag {
	case "[ERR]", "[ERROR]":
		level = slog.LevelWarn
	case "[WARN]":
		level = slog.LevelInfo
	}
	return level, strings.TrimPrefix(text, "memberlist: ")
}
