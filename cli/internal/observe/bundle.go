package observe

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
)

// bundleOf are the files of the whole cluster in a bundle, and where they come from.
var bundleOf = []struct{ file, path string }{
	{"status.json", "/v1/cluster/status"},
	{"members.json", "/v1/members"},
	{"ring.json", "/v1/ring"},
	{"transfers.json", "/v1/transfers"},
	{"limits.json", "/v1/transfers/limits"},
	{"plan.json", "/v1/cluster/plan"},
	{"capabilities.json", "/v1/capabilities"},
	{"repairs.json", "/v1/repairs"},
}

// bundleOfNode lists the files that a bundle has for each node, and their routes.
var bundleOfNode = []struct{ file, path string }{
	{"ready.json", "/readyz"},
	{"metrics.txt", "/metrics"},
	{"goroutines.txt", "/debug/pprof/goroutine?debug=2"},
	{"heap.pprof", "/debug/pprof/heap"},
	{"mutex.pprof", "/debug/pprof/mutex"},
}

func (a *app) debugCommand() *cobra.Command {
	return base.Group("debug", "Collect diagnostics", a.debugBundle())
}

func (a *app) debugBundle() *cobra.Command {
	var file string
	var profile time.Duration
	cmd := &cobra.Command{
		Use:   "bundle",
		Short: "Save the diagnostics of all nodes in one .tar.gz",
		Long: `Save the diagnostics of all nodes in one .tar.gz: status, members, ring, transfers, metrics,
goroutines and memory profiles. It contains node names, addresses and service names, but no keys or
values. errors.txt lists what could not be collected.`,
		Example: "  ringcore debug bundle\n  ringcore debug bundle --file fault.tar.gz --profile 5s",
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, _ []string) error {
			return a.bundle(ctx, api, cmp.Or(file, "ringcore-"+time.Now().UTC().Format("20060102-150405")+".tar.gz"), profile)
		}),
	}
	cmd.Flags().StringVar(&file, "file", "", "the file to write, which must not exist (ringcore-DATE-TIME.tar.gz)")
	cmd.Flags().DurationVar(&profile, "profile", 0, "also take a CPU profile of this length on each node")
	return cmd
}

// bundle asks every node and writes the archive.
func (a *app) bundle(ctx context.Context, api *base.APIClient, file string, profile time.Duration) error {
	members, err := api.Members(ctx)
	if err != nil {
		return err
	}
	out, err := os.OpenFile(file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("make the bundle: %w", err)
	}
	defer func() { _ = out.Close() }() // it was closed below, if all went well
	zip := gzip.NewWriter(out)
	b := &bundleWriter{zip: zip, tar: tar.NewWriter(zip), folder: strings.TrimSuffix(path.Base(file), ".tar.gz"), now: time.Now()}
	version, err := json.MarshalIndent(a.Build(), "", "  ")
	if err != nil {
		return err
	}
	b.add("version.json", version)
	for _, from := range bundleOf {
		b.fetch(ctx, api, from.file, from.path)
	}
	for _, m := range members {
		if m.HTTP == "" {
			b.fail(m.Name, errors.New("it has no HTTP address"))
			continue
		}
		node := &base.APIClient{Endpoints: []string{api.Secured("http://" + m.HTTP)}, Timeout: a.Timeout + profile, HTTP: api.HTTP, Token: api.Token}
		a.Note("%s", m.Name)
		for _, from := range bundleOfNode {
			b.fetch(ctx, node, m.Name+"/"+from.file, from.path)
		}
		if profile > 0 {
			b.fetch(ctx, node, m.Name+"/cpu.pprof", "/debug/pprof/profile?seconds="+strconv.Itoa(max(1, int(profile.Seconds()))))
		}
	}
	if err := cmp.Or(b.close(), out.Close()); err != nil {
		return fmt.Errorf("write the bundle: %w", err)
	}
	if ctx.Err() != nil { // what there is of it would be taken for all
		return errors.Join(ctx.Err(), os.Remove(file))
	}
	if len(b.failed) > 0 {
		a.Note("%d of its parts could not be had: see errors.txt in it", len(b.failed))
	}
	return a.Done(file, map[string]any{"file": file, "missing": len(b.failed)})
}

// bundleWriter writes an archive's files under one folder. The first error of writing stays.
type bundleWriter struct {
	zip    *gzip.Writer
	tar    *tar.Writer
	folder string
	now    time.Time
	failed []string // what could not be had
	err    error
}

func (b *bundleWriter) add(name string, body []byte) {
	if b.err != nil {
		return
	}
	h := &tar.Header{Name: b.folder + path.Clean("/"+name), Mode: 0o600, Size: int64(len(body)), ModTime: b.now} // names come from the cluster
	b.err = b.tar.WriteHeader(h)
	if b.err == nil {
		_, b.err = b.tar.Write(body)
	}
}

func (b *bundleWriter) fail(name string, err error) {
	b.failed = append(b.failed, fmt.Sprintf("%s: %v\n", name, err))
}

// fetch adds what api answers to a GET of target, or why it did not.
func (b *bundleWriter) fetch(ctx context.Context, api *base.APIClient, name, target string) {
	_, body, err := api.Do(ctx, base.Request{Method: "GET", Path: target})
	if p, ok := errors.AsType[*base.ProblemError](err); ok && p.Code == "" {
		body = p.Body
		err = nil // a node that is not ready says why, with status 503
	}
	if err != nil {
		b.fail(name, err)
		return
	}
	if target == "/v1/cluster/status" {
		body = withoutKeys(body)
	}
	b.add(name, body)
}

// close ends the archive.
func (b *bundleWriter) close() error {
	if len(b.failed) > 0 {
		b.add("errors.txt", []byte(strings.Join(b.failed, "")))
	}
	return cmp.Or(b.err, b.tar.Close(), b.zip.Close())
}
