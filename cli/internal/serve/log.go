package serve

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// logger writes text or JSON to w from the level on. own, the program's logger, takes its place.
func logger(w io.Writer, level, format string, own *slog.Logger) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, base.Usagef("pass --log-level debug, info, warn or error", "unknown log level %q", level)
	}
	o := &slog.HandlerOptions{Level: l}
	switch format {
	case "text":
		return cmp.Or(own, slog.New(slog.NewTextHandler(w, o))), nil
	case "json":
		return cmp.Or(own, slog.New(slog.NewJSONHandler(w, o))), nil
	}
	return nil, base.Usagef("pass --log-format text or json", "unknown log format %q", format)
}

// addLogFlags are those about the log.
func addLogFlags(cmd *cobra.Command, level, format *string, defaultLevel string) {
	f := cmd.Flags()
	f.StringVar(level, "log-level", defaultLevel, "debug, info, warn or error")
	f.StringVar(format, "log-format", "text", "text, or json: one object a line")
}

// namedLog puts the binary's name into the commands that a log line recommends.
type namedLog struct {
	to  io.Writer
	app *app
}

func (l namedLog) Write(line []byte) (int, error) {
	_, err := io.WriteString(l.to, l.app.Named(string(line)))
	return len(line), err
}

const (
	logWaiting = 4096        // lines
	logFlush   = time.Second // for what waits when the node has ended
)

// queueOutput keeps the rest of the command from waiting for those who read its standard output and standard error.
// A node whose "ready" line or last error blocked would not stop. Standard output has only those few lines, and
// waits a little for each, so that they keep their place among the notes.
func (a *app) queueOutput() {
	endOut := queue(&a.Out, logFlush)
	endErr := queue(&a.Err, 0)
	a.AtExit(func() {
		endOut()
		endErr()
	})
}

// queue puts a logWriter before a stream, until end is called.
func queue(stream *io.Writer, patience time.Duration) (end func()) {
	if display, ok := (*stream).(*base.Display); ok { // it stays a terminal, with its colours
		stream = &display.To
	}
	w := newLogWriter(*stream)
	w.patience = patience
	*stream = w
	return func() {
		w.Close()
		*stream = w.to
	}
}

// logWriter writes the lines of a log on a goroutine of its own: whoever reads them may stand
// still or go away, and a node must not. What finds no room is lost, and counted.
type logWriter struct {
	to    io.Writer
	done  chan struct{} // closed when all is written
	mu    sync.Mutex    // held to add a line
	lines chan []byte   // nil when closed
	lost  int

	patience time.Duration // how long Write waits for its line; 0 once that was not enough
	written  chan struct{} // signals that a line is out
}

func newLogWriter(to io.Writer) *logWriter {
	w := &logWriter{to: to, done: make(chan struct{}), lines: make(chan []byte, logWaiting), written: make(chan struct{}, 1)}
	go w.run(w.lines)
	return w
}

func (w *logWriter) run(lines <-chan []byte) {
	defer close(w.done)
	for line := range lines {
		_, _ = w.to.Write(line) // there is nobody left to tell
		system.Wake(w.written)
	}
}

// Write takes one line. It does not fail, and blocks only within its patience.
func (w *logWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	next := bytes.Clone(line)
	if w.lost > 0 {
		next = fmt.Appendf(nil, "%d lines of this log are lost: nobody has read them\n%s", w.lost, line)
	}
	select {
	case w.lines <- next:
		w.lost = 0
		w.awaitLine()
	default: // full, or closed
		w.lost++
	}
	return len(line), nil
}

// awaitLine waits until the line that was just added is out. mu is held, so it is the only one.
func (w *logWriter) awaitLine() {
	if w.patience == 0 {
		return
	}
	select {
	case <-w.written:
	case <-time.After(w.patience):
		w.patience = 0
	}
}

// Close waits until what was written has been read, but not for long.
func (w *logWriter) Close() {
	w.mu.Lock()
	close(w.lines)
	w.lines = nil
	w.mu.Unlock()
	select {
	case <-w.done:
	case <-time.After(logFlush):
	}
}
