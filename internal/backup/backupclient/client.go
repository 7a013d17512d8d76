// Package backupclient copies records between a cluster's HTTP API and a backup directory, whose format is
// package backup's. The caller decides what to copy, and whether the cluster may take it.
package backupclient

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/host"
)

// Request is one call of the HTTP API. Path is escaped.
type Request struct {
	Method, Path string
	Query        url.Values
	Header       http.Header
	Body         []byte
}

// Client makes and restores backups. Its functions are called from up to Parallel goroutines at a time.
type Client struct {
	// Send sends r, and passes the body of the response to read, unless that is nil. A status of 400 or above
	// is an error.
	Send func(ctx context.Context, r Request, read func(io.Reader) error) error
	// Retry calls try until it succeeds or is given up. All requests are idempotent.
	Retry func(ctx context.Context, try func() error) error
	// Progress, if not nil, is told of each further amount that is copied. A failed try is subtracted.
	Progress func(partitions, records, bytes int64)
	// Parallel is the number of partitions that are copied at a time.
	Parallel int
	// Keys narrows what RestorePartitions stores of kv.
	Keys Keys
}

func (c *Client) report(partitions, records, bytes int64) {
	if c.Progress != nil {
		c.Progress(partitions, records, bytes)
	}
}

// eachPartition calls do for all partitions of the services, until one fails.
func (c *Client) eachPartition(ctx context.Context, services []string, partitions int, do func(ctx context.Context, service string, p int) error) error {
	return c.eachPart(ctx, allParts(services, partitions), do)
}

func allParts(services []string, partitions int) (all []rounds.Part) {
	for _, service := range services {
		for p := range partitions {
			all = append(all, rounds.Part{Service: service, Partition: p})
		}
	}
	return all
}

func (c *Client) eachPart(ctx context.Context, parts []rounds.Part, do func(ctx context.Context, service string, p int) error) error {
	return parallel.For(ctx, len(parts), c.Parallel, func(ctx context.Context, i int) error {
		defer c.report(1, 0, 0)
		return do(ctx, parts[i].Service, parts[i].Partition)
	})
}

func partitionPath(route, service string, p int) string {
	return route + "/" + segment(service) + "/" + strconv.Itoa(p)
}

// segment escapes s as one segment of a path. Dots are escaped too, since "." and ".." would name directories.
func segment(s string) string { return strings.ReplaceAll(url.PathEscape(s), ".", "%2E") }

// NewManifest begins the manifest of a backup of the cluster. The caller adds the services.
func NewManifest(view *admin.BackupView) backup.Manifest {
	return backup.Manifest{
		ClusterID: view.ClusterID, Begun: view.Time, Version: view.Version, Epoch: view.Epoch,
		Partitions: view.Partitions, Replicas: view.Replicas, Buckets: view.Buckets, Whole: view.Whole,
	}
}

// ReadPartitions copies all partitions of m's services into w, and if m is to be whole, what changes meanwhile.
func (c *Client) ReadPartitions(ctx context.Context, w *backup.Writer, m *backup.Manifest) error {
	var services []string
	for _, s := range m.Services {
		services = append(services, s.Name)
	}
	if m.Whole {
		return c.readWhole(ctx, w, m, allParts(services, m.Partitions))
	}
	return c.readParts(ctx, w, m, allParts(services, m.Partitions))
}

func (c *Client) readParts(ctx context.Context, w *backup.Writer, m *backup.Manifest, parts []rounds.Part) error {
	return c.eachPart(ctx, parts, func(ctx context.Context, service string, p int) error {
		return c.Retry(ctx, func() error { return c.readPartition(ctx, w, service, p, m.Partitions) })
	})
}

func (c *Client) readPartition(ctx context.Context, w *backup.Writer, service string, p, of int) error {
	r := Request{Method: http.MethodPost, Path: partitionPath("/v1/backup", service, p), Query: url.Values{"of": {strconv.Itoa(of)}}, Body: w.Known(service, p)}
	var records, bytes int64
	err := c.Send(ctx, r, func(body io.Reader) error {
		return w.Part(service, p, body, func(n int) {
			records, bytes = records+1, bytes+int64(n)
			c.report(0, 1, int64(n))
		})
	})
	if err != nil {
		c.report(0, -records, -bytes)
		return fmt.Errorf("read partition %d of service %s: %w", p, service, err)
	}
	return nil
}

// restoreBody is about how many bytes of records go with one request.
const restoreBody = 4 << 20

// RestoreBuckets gives buckets the properties that they had, unless they have some in the cluster that view
// describes. It calls note for those that it leaves out.
func (c *Client) RestoreBuckets(ctx context.Context, buckets map[string]wire.BucketProps, view *admin.BackupView, note func(format string, args ...any)) error {
	for _, name := range slices.Sorted(maps.Keys(buckets)) {
		props := buckets[name]
		if have, ok := view.Buckets[name]; ok {
			if have != props {
				note("bucket %q has properties of its own here: they stay", name)
			}
			continue
		}
		change := wire.BucketChange{R: &props.R, W: &props.W, PR: &props.PR, PW: &props.PW, Sloppy: &props.Sloppy, Siblings: &props.Siblings}
		if props.Exact != wire.SwitchDefault { // older nodes do not know the field
			change.Exact = &props.Exact
		}
		for _, q := range []**wire.Quorum{&change.R, &change.W, &change.PR, &change.PW} {
			if **q <= wire.MaxQuorum && int(**q) > view.Replicas {
				note("bucket %q asks for %d replicas, and this cluster has %d: that property is left to the default", name, **q, view.Replicas)
				*q = nil
			}
		}
		body, err := json.Marshal(change)
		if err != nil {
			return err
		}
		if err := c.Send(ctx, Request{Method: http.MethodPut, Path: "/v1/buckets/" + segment(name), Body: body}, nil); err != nil {
			return fmt.Errorf("properties of bucket %q: %w", name, err)
		}
	}
	return nil
}

// RestorePartitions stores all records that chain has of the services. They replace those of the same keys.
func (c *Client) RestorePartitions(ctx context.Context, chain backup.Chain, services []string) error {
	var mu sync.Mutex
	var calls [host.RestoreLastStage + 1][]rounds.Part // the partitions that have some, by stage; guarded by mu
	err := c.eachPartition(ctx, services, chain.Newest().Partitions, func(ctx context.Context, service string, p int) error {
		var sieve host.RestoreSieve
		var hasMaps bool
		var hasCalls [len(calls)]bool
		run := func(pass host.RestorePass) error {
			return c.restorePartition(ctx, chain, service, p, func(it *wire.Item) bool {
				of := sieve.Pass(it.Key, it.Value)
				hasMaps = hasMaps || of == host.RestoreMaps
				if of == host.RestoreCalls {
					hasCalls[host.RestoreStageOf(it.Key, it.Value)] = true
				}
				return of == pass
			})
		}
		err := run(host.RestoreRecords)
		if err == nil && hasMaps {
			err = run(host.RestoreMaps)
		}
		mu.Lock()
		defer mu.Unlock()
		for stage := range calls {
			if hasCalls[stage] {
				calls[stage] = append(calls[stage], rounds.Part{Service: service, Partition: p})
			}
		}
		return err
	})
	for stage := 0; stage < len(calls) && err == nil; stage++ {
		err = c.restoreCalls(ctx, chain, host.RestoreStage(stage), calls[stage])
	}
	return err
}

// restorePartition stores the wanted records of one partition, a few megabytes at a time.
func (c *Client) restorePartition(ctx context.Context, chain recordSource, service string, part int, wanted func(*wire.Item) bool) error {
	r := Request{
		Method: http.MethodPost, Path: partitionPath("/v1/restore", service, part),
		Query: url.Values{"of": {strconv.Itoa(chain.Newest().Partitions)}}, Header: http.Header{"Content-Type": {admin.RecordBlocks}},
	}
	chosen, err := c.chosen(ctx, service, part, chain.Newest().Partitions)
	if err != nil {
		return err
	}
	if c.Keys.Missing {
		r.Query.Set("missing", "true")
	}
	var buf bytes.Buffer
	var records, size int64
	out := wire.NewBlockWriter(&buf)
	send := func() error {
		if records == 0 {
			return nil
		}
		if err := out.End(); err != nil {
			return err
		}
		r.Body = buf.Bytes()
		err := c.Retry(ctx, func() error {
			var done admin.Restored
			err := c.Send(ctx, r, func(body io.Reader) error { return json.NewDecoder(body).Decode(&done) })
			if err == nil && done.Records != records {
				err = fmt.Errorf("the node has stored %d of %d", done.Records, records)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("store records of partition %d of service %s: %w", part, service, err)
		}
		c.report(0, records, size)
		buf.Reset()
		out, records, size = wire.NewBlockWriter(&buf), 0, 0
		return nil
	}
	err = chain.Records(service, part, send, func(it *wire.Item) error {
		if !wanted(it) || !chosen(it.Key) {
			return nil
		}
		records++
		size += int64(len(it.Key) + len(it.Value))
		if err := out.Item(it); err != nil || buf.Len() < restoreBody {
			return err
		}
		return send()
	})
	if err != nil {
		return err
	}
	return send()
}
