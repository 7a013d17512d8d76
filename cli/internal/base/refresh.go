package base

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// WatchEvery is the default interval for polling a cluster.
const WatchEvery = time.Second

// StyleCode matches an escape sequence that sets a style.
var StyleCode = regexp.MustCompile("\x1b\\[[0-9]+m")

// watchFlags are --watch and --interval.
type watchFlags struct {
	On       bool
	interval time.Duration
}

// AddWatchFlags adds --watch, with that help, and --interval to cmd.
func AddWatchFlags(cmd *cobra.Command, usage string) *watchFlags {
	f := &watchFlags{}
	cmd.Flags().BoolVarP(&f.On, "watch", "w", false, usage)
	cmd.Flags().DurationVar(&f.interval, "interval", WatchEvery, "time between the requests of --watch")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if f.interval <= 0 || !f.On && cmd.Flags().Changed("interval") {
			return Usagef("pass for example --watch --interval 5s", "--interval needs --watch and a positive duration")
		}
		return nil
	}
	return f
}

// poll calls step until it fails or ctx ends. An interrupt is how a watch ends, so it is no error.
func (f *watchFlags) poll(ctx context.Context, step func() error) error {
	for ctx.Err() == nil {
		if err := step(); err != nil && ctx.Err() == nil {
			return err
		}
		system.Sleep(ctx, f.interval)
	}
	return nil
}

// Watchable gives --watch to a command that only reads and prints.
func (a *App) Watchable(cmd *cobra.Command) *cobra.Command {
	f := AddWatchFlags(cmd, "refresh until interrupted")
	once := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !f.On {
			return once(cmd, args)
		}
		run := func() error {
			err := once(cmd, args)
			if e, ok := errors.AsType[*Failure](err); ok && e.Quiet {
				return nil // only an exit code, such as that of an unhealthy cluster
			}
			return err
		}
		if d, ok := a.Out.(*Display); ok && !a.JSON() && a.Getenv("TERM") != "dumb" {
			return a.watchInPlace(cmd, f, d, run)
		}
		return a.watchChanges(cmd.Context(), f, run)
	}
	return cmd
}

// watchChanges prints the output of run whenever it changes; JSON as one document per line.
func (a *App) watchChanges(ctx context.Context, f *watchFlags, run func() error) error {
	original := a.Streams
	previous := ""
	defer func() { a.Streams = original }()
	return f.poll(ctx, func() error {
		var out, notes bytes.Buffer
		a.Out = &out
		a.Err = &notes
		if err := run(); err != nil || ctx.Err() != nil || out.String()+notes.String() == previous {
			return err
		}
		previous = out.String() + notes.String()
		fmt.Fprint(original.Err, &notes)
		if a.JSON() {
			return PrintJSONLine(original.Out, json.RawMessage(out.Bytes()))
		}
		_, err := out.WriteTo(original.Out)
		return err
	})
}

// watchInPlace redraws the output of run. After the first frame, an error is drawn in its place
// and the watch goes on: nodes restart while people watch.
func (a *App) watchInPlace(cmd *cobra.Command, f *watchFlags, d *Display, run func() error) error {
	original := a.Streams
	previous := ""
	defer func() { a.Streams = original }()
	return f.poll(cmd.Context(), func() error {
		var out strings.Builder
		a.Out = &Display{file: d.file, To: &out, color: d.color, wide: d.wide}
		a.Err = a.Out
		out.WriteString(d.paint(styleFaint, fmt.Sprintf("%s, every %s; Ctrl-C to quit", cmd.CommandPath(), f.interval)) + "\n\n")
		err := run()
		if err != nil && previous == "" || cmd.Context().Err() != nil {
			return err
		}
		a.Report(err, cmd)
		width, height := d.Size()
		frame := clipFrame(out.String(), width, height)
		if frame == previous {
			return nil
		}
		previous = frame
		return d.writeRaw("\x1b[H\x1b[J" + frame)
	})
}

// clipFrame drops the lines that would scroll the top of frame off the screen.
func clipFrame(frame string, width, height int) string {
	end := 0
	left := height - 2 // for the note and the cursor
	for line := range strings.Lines(frame) {
		columns := textWidth(StyleCode.ReplaceAllString(strings.TrimSuffix(line, "\n"), ""))
		left -= max(1, (columns+width-1)/width)
		if left < 0 {
			return fmt.Sprintf("%s… %d more lines\n", frame[:end], strings.Count(frame[end:], "\n"))
		}
		end += len(line)
	}
	return frame
}

// The help of --follow and --since.
const (
	FollowUsage = "print new entries until interrupted"
	SinceUsage  = "only what is newer than an age, such as 15m, or an RFC 3339 time"
)

// QueryOf turns the named flags that are not empty into query parameters, which the node validates.
func QueryOf(cmd *cobra.Command, flags ...string) url.Values {
	query := url.Values{}
	for _, name := range flags {
		if value := cmd.Flag(name).Value.String(); value != "" {
			query.Set(name, value)
		}
	}
	return query
}

// FollowLog prints the last entries of a log, then each new one once. fetch returns all that are
// kept, oldest first. As in other watches, only a terminal waits for a node that stops answering.
func FollowLog[T any](ctx context.Context, a *App, f *watchFlags, last int,
	fetch func() ([]T, error), id func(T) string, print func(T) error,
) error {
	if last < 0 {
		return Usagef("pass --limit 0 to see only new entries", "the limit is %d", last)
	}
	if a.JSON() {
		print = func(entry T) error { return PrintJSONLine(a.Out, entry) }
	}
	seen := map[string]bool{}
	var started, failing bool
	return f.poll(ctx, func() error {
		entries, err := fetch()
		if err != nil && (!started || !IsTerminal(a.Out) || ctx.Err() != nil) {
			return err
		}
		if err != nil && !failing {
			a.Note("%v; retrying", err)
		}
		for i, entry := range entries {
			if !seen[id(entry)] && (started || i >= len(entries)-last) {
				if err := print(entry); err != nil {
					return err
				}
			}
			seen[id(entry)] = true
		}
		started = true
		failing = err != nil
		return nil
	})
}
