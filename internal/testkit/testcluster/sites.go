package testcluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/node"
)

// Site starts another settled cluster of n nodes in c's simulation. Its nodes are called n101 and on, those of the
// next site n201 and on. Heal, and so Recover, ends the faults of all sites.
func (c *Cluster) Site(n int, cfg node.Config, opts ...Option) *Cluster {
	c.t.Helper()
	c.mu.Lock()
	c.sites++
	site := &Cluster{Seed: c.Seed, world: c.World(), calendar: c.calendar, outside: c.outside, made: 100 * c.sites, timeline: c.timeline, other: true}
	c.mu.Unlock()
	site.start(c.t, n, cfg, append(opts, func(s *Spec) { s.Off |= c.spec.Off }))
	return site
}

// Logger returns a logger that adds to the timeline, for a process that is no node.
func (c *Cluster) Logger(name string) *slog.Logger {
	log, _ := c.timeline.logger(nil)
	return log.With("process", name)
}

// BackupClient returns the client of the command line's backups and standbys. Like that, it turns to another node when
// one fails.
func (c *Cluster) BackupClient() *backupclient.Client { return c.backupClientAmong(c.Nodes) }

// BackupClientOf is BackupClient with one endpoint.
func (c *Cluster) BackupClientOf(n *node.Node) *backupclient.Client {
	return c.backupClientAmong(func() []*node.Node { return []*node.Node{n} })
}

func (c *Cluster) backupClientAmong(endpoints func() []*node.Node) *backupclient.Client {
	web := c.HTTP()
	var failovers atomic.Int64
	send := func(ctx context.Context, r backupclient.Request, read func(io.Reader) error) error {
		nodes := endpoints()
		if len(nodes) == 0 {
			return errors.New("no node runs")
		}
		at := failovers.Load()
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		err := c.roundTrip(ctx, web, c.endpoint(nodes[int(at)%len(nodes)]), r, read)
		if err != nil {
			failovers.CompareAndSwap(at, at+1)
		}
		return err
	}
	retry := func(ctx context.Context, try func() error) error {
		for tries := 1; ; tries++ {
			err := try()
			if e, ok := errors.AsType[*wire.Error](err); err == nil || ctx.Err() != nil || tries == 5 || ok && !e.Code.Transient() {
				return err
			}
			time.Sleep(150 * time.Millisecond)
		}
	}
	return &backupclient.Client{Send: send, Retry: retry, Parallel: 4}
}

// TrySend sends a request to n's HTTP API, as the command line does. target is a path, and may have a query. body is sent as
// JSON unless it is nil, and the answer is decoded into reply unless that is nil. A problem document becomes a *wire.Error.
func (c *Cluster) TrySend(ctx context.Context, n *node.Node, method, target string, body, reply any) error {
	address, err := url.Parse(target)
	if err != nil {
		return err
	}
	r := backupclient.Request{Method: method, Path: address.EscapedPath(), Query: address.Query()}
	if body != nil {
		r.Body, err = json.Marshal(body)
	}
	if err != nil {
		return err
	}
	var read func(io.Reader) error
	if reply != nil {
		read = func(answer io.Reader) error { return json.NewDecoder(answer).Decode(reply) }
	}
	web := &http.Client{Transport: &http.Transport{DialContext: c.Dial, TLSClientConfig: c.TLS(), DisableKeepAlives: true}}
	return c.roundTrip(ctx, web, c.endpoint(n), r, read)
}

// Requested returns what TrySend, backups, restores and standbys have asked of the nodes so far, as in "POST /v1/repair".
func (c *Cluster) Requested() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.requested))
}

// roundTrip sends r. A problem document becomes a *wire.Error.
func (c *Cluster) roundTrip(ctx context.Context, web *http.Client, endpoint string, r backupclient.Request, read func(io.Reader) error) error {
	c.mu.Lock()
	c.requested[r.Method+" "+r.Path] = true
	c.mu.Unlock()
	req, err := http.NewRequestWithContext(ctx, r.Method, endpoint+r.Path+"?"+r.Query.Encode(), bytes.NewReader(r.Body))
	if err != nil {
		return err
	}
	if r.Header != nil {
		req.Header = r.Header
	}
	res, err := web.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	switch {
	case res.StatusCode < http.StatusBadRequest && read == nil:
		return nil
	case res.StatusCode < http.StatusBadRequest:
		return read(res.Body)
	}
	var problem struct{ Code, Detail string }
	_ = json.NewDecoder(res.Body).Decode(&problem) // the status says enough
	if code := wire.CodeNamed(problem.Code); code.String() == problem.Code {
		return &wire.Error{Code: code, Message: problem.Detail}
	}
	return fmt.Errorf("%s: %s", res.Status, problem.Detail)
}
