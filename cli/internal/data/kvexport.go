package data

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func (a *app) kvExport(f *kvFlags) *cobra.Command {
	var all, yes bool
	cmd := &cobra.Command{
		Use:   "export [FILE]",
		Short: "Export one bucket, or all, as JSON lines",
		Long: `Export one bucket, or all, as JSON lines, with siblings and expiry times. Binary data is
base64-encoded. Output goes to stdout, or to FILE, which appears only when it is complete.`,
		Example: "  ringcore kv export --bucket carts >carts.jsonl\n  ringcore kv export --all everything.jsonl",
		RunE: func(cmd *cobra.Command, args []string) error {
			x := &exporting{bucket: f.bucket, out: bufio.NewWriterSize(a.Out, 64<<10)}
			if all {
				x.bucket = ""
			}
			if len(args) == 0 {
				if err := a.export(cmd.Context(), x); err != nil {
					return err
				}
				a.Note("%d keys", x.p.Records.Load())
				return nil
			}
			if _, err := os.Lstat(args[0]); err == nil && !yes { // it may be the one that was to be imported
				return base.Failf(base.ExitRefused, "choose another name, or pass --yes to have it replaced", "%s is there already", args[0])
			}
			return a.exportTo(cmd.Context(), x, args[0])
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "all buckets")
	cmd.Flags().BoolVar(&yes, "yes", false, "overwrite FILE if it exists")
	return cmd
}

// exporting is an export under way.
type exporting struct {
	bucket string // all if empty
	of     string // the ring's number of partitions
	p      *base.Progress

	mu  sync.Mutex // held to write a line
	out *bufio.Writer
}

// exportTo writes to a file of that name, whole or not at all.
func (a *app) exportTo(ctx context.Context, x *exporting, name string) error {
	tmp, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".partial-")
	if err != nil {
		return err
	}
	x.out.Reset(tmp)
	if err := system.Install(tmp, name, a.export(ctx, x)); err != nil {
		return err
	}
	return a.Done(fmt.Sprintf("%d keys in %s", x.p.Records.Load(), name), map[string]any{"file": name, "keys": x.p.Records.Load()})
}

// export writes all lines. What it has when it fails ends with a line too.
func (a *app) export(ctx context.Context, x *exporting) error {
	api, err := a.API()
	if err != nil {
		return err
	}
	defer api.KeepConnections(4)()
	var view admin.BackupView
	if err := api.Get(ctx, "/v1/backup", nil, &view); err != nil {
		return err
	}
	x.of = strconv.Itoa(view.Partitions)
	x.p = a.NewProgress("export", view.Partitions)
	defer x.p.End()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(4)
	for part := range view.Partitions {
		group.Go(func() error { // also after an interrupt: a partition that is skipped must be an error
			defer x.p.Step()
			return x.part(ctx, api, part)
		})
	}
	err = group.Wait()
	return errors.Join(err, x.out.Flush())
}

// part writes a partition's lines. It is tried again as long as none is written.
func (x *exporting) part(ctx context.Context, api *base.APIClient, part int) error {
	var broken error
	err := base.Retry(ctx, func() error {
		written := false
		emit := func(line []byte) error {
			written = true
			return x.line(line)
		}
		err := x.lines(ctx, api, part, emit)
		if base.IsProblem(err, wire.NotFound) {
			err = x.records(ctx, api, part, emit)
		}
		if written {
			broken = err
			return nil
		}
		return err
	})
	err = errors.Join(err, broken)
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("export partition %d: %w", part, err)
	}
	return err
}

// lines has a node write a partition's lines.
func (x *exporting) lines(ctx context.Context, api *base.APIClient, part int, emit func(line []byte) error) error {
	r := base.Request{Method: http.MethodGet, Path: "/v1/export/" + strconv.Itoa(part), Query: url.Values{"of": {x.of}}}
	if x.bucket != "" {
		r.Query.Set("bucket", x.bucket)
	}
	return api.Follow(ctx, r, func(body io.Reader) error {
		in := document.NewLines(body, codec.MaxLine)
		for {
			line, err := in.Next()
			if err != nil {
				return fmt.Errorf("the lines end too early: %w", err)
			}
			if bytes.HasPrefix(line, []byte(`{"complete":`)) { // all others begin with their bucket
				return exportEnd(line)
			}
			if err := emit(line); err != nil {
				return err
			}
		}
	})
}

// records makes the lines of a partition here, for a node of a version that writes none: its
// records are of a form that is known.
func (x *exporting) records(ctx context.Context, api *base.APIClient, part int, emit func(line []byte) error) error {
	r := base.Request{Method: http.MethodPost, Path: "/v1/backup/" + codec.Service + "/" + strconv.Itoa(part)}
	return api.Follow(ctx, r, func(body io.Reader) error {
		in := wire.NewBlockReader(body)
		for {
			it, err := in.Item(nil)
			if err == io.EOF {
				return nil
			}
			if err != nil {
				return err
			}
			line, ok, err := codec.LineOf(&it, time.Now())
			if err == nil && ok && (x.bucket == "" || string(line.Bucket) == x.bucket) {
				var b []byte
				b, err = line.Encode()
				if err == nil {
					err = emit(bytes.TrimSuffix(b, []byte("\n")))
				}
			}
			if err != nil {
				return err
			}
		}
	})
}

// exportEnd reads the last line that a node writes.
func exportEnd(line []byte) error {
	var end struct {
		Complete bool   `json:"complete"`
		Error    *cause `json:"error"`
	}
	if err := json.Unmarshal(line, &end); err != nil || end.Complete {
		return err
	}
	if end.Error == nil {
		return errors.New("it is not complete")
	}
	return errors.New(end.Error.Detail)
}

func (x *exporting) line(line []byte) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.p.Add(1, int64(len(line)+1))
	_, _ = x.out.Write(line) // a bufio.Writer keeps its first error
	return x.out.WriteByte('\n')
}
