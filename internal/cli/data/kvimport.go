package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/cli/base"
	"github.com/ringcore/ringcore/internal/document"
	"github.com/ringcore/ringcore/vnodes/kv"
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
			x := &importing{
				api: api, f: f, from: from,
				siblings: map[string]bool{}, buckets: map[string]bool{}, busy: map[string]chan struct{}{}, open: map[int]bool{},
			}
			if cmd.Flags().Changed("bucket") {
				x.into = f.bucket
			}
			return a.imports(cmd.Context(), x, in, parallel)
		},
	}
	f.addWrite(cmd)
	cmd.Flags().IntVar(&parallel, "parallel", parallel, "keys at a time")
	cmd.Flags().IntVar(&from, "from-line", from, "start at this line, to resume an interrupted import")
	return cmd
}

// importing is an import under way.
type importing struct {
	api  *base.APIClient
	f    *kvFlags
	into string // the bucket for all; empty: each line's
	from int    // the number of the first line that counts

	keys, expired, shrunk atomic.Int64 // keys put, left out, and put with one of several values

	mu       sync.Mutex // held for map operations
	siblings map[string]bool
	buckets  map[string]bool          // that the lines name, if all go into one: two are enough
	busy     map[string]chan struct{} // keys that are being put; closed when that is done
	open     map[int]bool             // lines that are not put yet, or could not be
}

// imports puts all lines of in, several at a time. The first error ends it.
func (a *app) imports(whole context.Context, x *importing, in io.Reader, parallel int) error {
	begun := time.Now()
	group, ctx := errgroup.WithContext(whole)
	group.SetLimit(parallel)
	lines := document.NewLines(in, codec.MaxLine)
	var wrong error // with a line
	for ctx.Err() == nil && wrong == nil {
		b, err := lines.Next()
		n := lines.Number()
		if err == io.EOF || whole.Err() != nil {
			break
		}
		if err == nil && n < x.from {
			continue
		}
		var line codec.Line
		if err == nil {
			err = x.parse(b, &line)
		}
		if err != nil {
			wrong = base.Usagef(`a line is as kv export writes it, {"bucket":"b","key":"k","value":"v"}; bytes that are no text are {"base64":"…"} in the place of a text`,
				"line %d: %w", n, err)
			x.mu.Lock()
			x.open[n] = true
			x.mu.Unlock()
			break
		}
		done := x.begin(ctx, n, &line)
		group.Go(func() error {
			err := base.Retry(ctx, func() error { return x.put(ctx, &line) })
			if done(err == nil); err != nil {
				return fmt.Errorf("line %d: %w", n, err)
			}
			return nil
		})
	}
	if err := cmp.Or(group.Wait(), whole.Err(), wrong); err != nil {
		x.tellRest(a, lines.Number())
		return err
	}
	return a.imported(x, time.Since(begun))
}

// begin notes that a line is being put, when the one before it with the same key is done: the
// last one counts. done must be called once.
func (x *importing) begin(ctx context.Context, n int, line *codec.Line) (done func(put bool)) {
	key := string(codec.RecordKey(string(line.Bucket), line.Key))
	x.mu.Lock()
	defer x.mu.Unlock()
	for x.busy[key] != nil && ctx.Err() == nil {
		before := x.busy[key]
		x.mu.Unlock()
		select {
		case <-before:
		case <-ctx.Done():
		}
		x.mu.Lock()
	}
	own := make(chan struct{})
	x.busy[key], x.open[n] = own, true
	return func(put bool) {
		x.mu.Lock()
		defer x.mu.Unlock()
		delete(x.busy, key)
		close(own)
		if put {
			delete(x.open, n)
		}
	}
}

// tellRest says how far an import came that has ended at that line, and how to go on.
func (x *importing) tellRest(a *app, last int) {
	next := max(last, x.from)
	for n := range x.open {
		next = min(next, n)
	}
	if x.keys.Load() == 0 && next == x.from {
		a.Note("nothing was put")
		return
	}
	a.Note("%d keys were put, and every line before line %d is done: to go on, run the same command with --from-line %d", x.keys.Load(), next, next)
}

// imported tells what has become of all lines.
func (a *app) imported(x *importing, took time.Duration) error {
	if x.keys.Load()+x.expired.Load() == 0 {
		a.Note("there was no line to import")
	}
	if n := x.shrunk.Load(); n > 0 {
		a.Note("%d keys had several values, and their buckets keep one: the newest was put", n)
	}
	if n := x.expired.Load(); n > 0 {
		a.Note("%d keys had expired and were left out", n)
	}
	if len(x.buckets) > 1 {
		a.Note("the lines are of several buckets and went into one: of a key that is in more than one of them, the last line was kept")
	}
	keys := x.keys.Load()
	return a.Done(fmt.Sprintf("%d keys in %s", keys, took.Round(time.Millisecond)),
		map[string]any{"keys": keys, "expired": x.expired.Load(), "shrunk": x.shrunk.Load(), "seconds": took.Seconds()})
}

// parse reads a line, and refuses what names no key or nothing that it holds.
func (x *importing) parse(b []byte, line *codec.Line) error {
	if err := document.Line(b, line); err != nil {
		return err
	}
	if x.into != "" {
		if len(x.buckets) < 2 {
			x.buckets[string(line.Bucket)] = true
		}
		line.Bucket = codec.Text(x.into)
	}
	switch {
	case len(line.Bucket) == 0:
		return errors.New("it names no bucket: add one, or pass --bucket for all lines")
	case len(line.Key) == 0:
		return errors.New("it has no key")
	case line.Hash != nil && (line.Value != nil || len(line.Siblings) > 0):
		return errors.New("it has a hash and a value: remove one of them")
	case line.Value == nil && line.Hash == nil && len(line.Siblings) == 0:
		return errors.New("it has no value")
	case line.Value != nil && len(line.Siblings) > 0:
		return errors.New("it has a value and siblings: one of the two must go")
	}
	return nil
}

// put stores what line says of its key, in the place of what is there.
func (x *importing) put(ctx context.Context, line *codec.Line) error {
	values := slices.DeleteFunc(line.Values(), func(v codec.LineValue) bool { return !v.Expires.IsZero() && !v.Expires.After(time.Now()) })
	if len(values) == 0 {
		x.expired.Add(1)
		return nil
	}
	keeps, err := x.keeps(ctx, string(line.Bucket))
	if err != nil {
		return err
	}
	path := "/v1/kv/" + base.Segment(string(line.Bucket)) + "/" + base.Segment(string(line.Key))
	h := http.Header{}
	if line.Hash != nil {
		h.Set(kv.TypeHeader, codec.TypeHash)
	}
	switch {
	case keeps: // the first one replaces what is there, the others stand beside it
		res, _, err := x.api.Do(ctx, base.Request{Method: http.MethodHead, Path: path, Query: x.f.query(x.api)})
		p, refused := errors.AsType[*base.ProblemError](err)
		switch {
		case err == nil:
			h.Set(kv.ContextHeader, res.Header.Get(kv.ContextHeader))
		case !refused || p.Status != http.StatusNotFound: // the answer to a HEAD has no code
			return err
		}
	case len(values) > 1:
		x.shrunk.Add(1)
		values = values[:1]
	}
	for _, v := range slices.Backward(values) {
		q := x.f.query(x.api)
		if !v.Expires.IsZero() {
			q.Set("expires", v.Expires.Format(time.RFC3339Nano))
		}
		if _, _, err := x.api.Do(ctx, base.Request{Method: http.MethodPut, Path: path, Query: q, Header: h, Body: v.Value}); err != nil {
			return err
		}
		h = http.Header{}
	}
	x.keys.Add(1)
	return nil
}

// keeps reports whether a bucket keeps siblings.
func (x *importing) keeps(ctx context.Context, bucket string) (bool, error) {
	x.mu.Lock()
	keeps, known := x.siblings[bucket]
	x.mu.Unlock()
	if known {
		return keeps, nil
	}
	var props wire.BucketProps
	if err := x.api.Get(ctx, "/v1/buckets/"+base.Segment(bucket), url.Values{}, &props); err != nil {
		return false, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.siblings[bucket] = props.Siblings
	return props.Siblings, nil
}
