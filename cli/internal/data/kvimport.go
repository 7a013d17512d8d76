package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/kv/kvline"
	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func (a *app) kvImport(f *kvFlags) *cobra.Command {
	parallel, from := 32, 1
	cmd := &cobra.Command{
		Use:   "import [FILE]",
		Short: "Import the JSON lines of kv export",
		Long: `Import JSON lines, as kv export writes them, from FILE or stdin. Existing keys are overwritten, so
an import can be repeated. Expired values are skipped.

Keys go to the bucket that each line names, or all to --bucket. An export has no bucket properties:
set them first.`,
		Example: "  ringcore kv import everything.jsonl\n  ringcore kv import --bucket copy <carts.jsonl",
		RunE: func(cmd *cobra.Command, args []string) error {
			if parallel < 1 || parallel > 1024 {
				return base.Usagef("pass for example --parallel 32", "--parallel is %d, must be 1 to 1024", parallel)
			}
			if from < 1 {
				return base.Usagef("lines count from 1", "--from-line is %d", from)
			}
			var in io.Reader
			if len(args) == 0 {
				in = a.Stdin(cmd.Context())
			} else {
				file, err := os.Open(args[0])
				if err != nil {
					return err
				}
				defer func() { _ = file.Close() }() // only read
				in = file
			}
			api, err := a.API()
			if err != nil {
				return err
			}
			defer api.KeepConnections(parallel)()
			x := &importing{api: api, f: f, from: from, requests: make(chan struct{}, parallel), buckets: map[string]bool{}}
			if cmd.Flags().Changed("bucket") {
				x.into = []byte(f.bucket)
			}
			return a.imports(cmd.Context(), x, in)
		},
	}
	f.addWrite(cmd)
	cmd.Flags().IntVar(&parallel, "parallel", parallel, "requests at a time")
	cmd.Flags().IntVar(&from, "from-line", from, "start at this line, to resume an interrupted import")
	return cmd
}

// importing is an import under way.
type importing struct {
	api      *base.APIClient
	f        *kvFlags
	into     []byte          // the bucket for all; empty: each line's
	from     int             // the number of the first line that counts
	requests chan struct{}   // has an element for each that is under way
	buckets  map[string]bool // that the lines name, if all go into one: two are enough

	mu   sync.Mutex
	done kvline.Imported
}

func (x *importing) count(more kvline.Imported) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.done = kvline.Imported{Keys: x.done.Keys + more.Keys, Expired: x.done.Expired + more.Expired, Shrunk: x.done.Shrunk + more.Shrunk}
}

// imports puts all lines of in. The first error ends it.
func (a *app) imports(whole context.Context, x *importing, in io.Reader) error {
	begun := time.Now()
	group, ctx := errgroup.WithContext(whole)
	var lanes [importLanes]*lane
	for i := range lanes {
		lanes[i] = newLane()
		group.Go(func() error { return lanes[i].run(ctx, x.putChunk) })
	}
	next, wrong := x.read(ctx, document.NewLines(in, codec.MaxLine), &lanes)
	for _, l := range lanes {
		close(l.stop)
	}
	err := cmp.Or(group.Wait(), whole.Err(), wrong)
	if err == nil {
		return a.imported(x, time.Since(begun))
	}
	for _, l := range lanes {
		next = l.firstOpen(next)
	}
	next = max(next, x.from)
	if x.done.Keys == 0 && next == x.from && err == wrong {
		a.Note("nothing was put")
	} else {
		a.Note("%d keys were put, and every line before line %d is done: to go on, run the same command with --from-line %d", x.done.Keys, next, next)
	}
	return err
}

// read hands the lines to their lanes. It returns the number of the line at which it has stopped, and what is
// wrong with that.
func (x *importing) read(ctx context.Context, lines *document.Lines, lanes *[importLanes]*lane) (int, error) {
	for seed := maphash.MakeSeed(); ; {
		b, err := lines.Next()
		n := lines.Number()
		if err == io.EOF || ctx.Err() != nil {
			return n, nil
		}
		if err == nil && n < x.from {
			continue
		}
		var line codec.Line
		if err == nil {
			line, err = x.parse(b)
		}
		if err != nil {
			return n, base.Usagef(`a line is as kv export writes it, {"bucket":"b","key":"k","value":"v"}; bytes that are no text are {"base64":"…"} in the place of a text`,
				"line %d: %w", n, err)
		}
		if !lanes[maphash.Bytes(seed, line.Key)%importLanes].add(ctx, n, line.Bucket, b) {
			return n, nil
		}
	}
}

// imported tells what has become of all lines.
func (a *app) imported(x *importing, took time.Duration) error {
	if x.done.Keys+x.done.Expired == 0 {
		a.Note("there was no line to import")
	}
	if n := x.done.Shrunk; n > 0 {
		a.Note("%d keys had several values, and their buckets keep one: the newest was put", n)
	}
	if n := x.done.Expired; n > 0 {
		a.Note("%d keys had expired and were left out", n)
	}
	if len(x.buckets) > 1 {
		a.Note("the lines are of several buckets and went into one: of a key that is in more than one of them, the last line was kept")
	}
	keys := x.done.Keys
	return a.Done(fmt.Sprintf("%d keys in %s", keys, took.Round(time.Millisecond)),
		map[string]any{"keys": keys, "expired": x.done.Expired, "shrunk": x.done.Shrunk, "seconds": took.Seconds()})
}

// parse reads a line, and gives it the bucket that it goes into.
func (x *importing) parse(b []byte) (codec.Line, error) {
	line, err := kvline.Parse(b)
	if len(x.into) > 0 {
		if len(x.buckets) < 2 && !x.buckets[string(line.Bucket)] {
			x.buckets[string(line.Bucket)] = true
		}
		line.Bucket = x.into
	}
	if err == nil && len(line.Bucket) == 0 {
		err = errors.New("it names no bucket: add one, or pass --bucket for all lines")
	}
	return line, err
}
