package restore

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/host"
)

// restoreBody is about how many bytes of records go with one request.
const restoreBody = 4 << 20

// Buckets gives buckets the properties that they had, unless they have some in the cluster that view
// describes. It calls note for those that it leaves out.
func (r *Restorer) Buckets(ctx context.Context, buckets map[string]wire.BucketProps, view *admin.BackupView, note func(format string, args ...any)) error {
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
		if err := r.client.SetBucket(ctx, name, change); err != nil {
			return fmt.Errorf("properties of bucket %q: %w", name, err)
		}
	}
	return nil
}

// Partitions stores all records that chain has of the services. They replace those of the same keys.
func (r *Restorer) Partitions(ctx context.Context, chain backup.Chain, services []string) error {
	var mu sync.Mutex
	var calls [host.RestoreLastStage + 1][]rounds.Part // the partitions that have some, by stage; guarded by mu
	err := r.client.EachPartition(ctx, services, chain.Newest().Partitions, func(ctx context.Context, service string, p int) error {
		var sieve host.RestoreSieve
		var hasMaps bool
		var hasCalls [len(calls)]bool
		run := func(pass host.RestorePass) error {
			return r.restorePartition(ctx, chain, service, p, func(it *wire.Item) bool {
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
		err = r.restoreCalls(ctx, chain, host.RestoreStage(stage), calls[stage])
	}
	return err
}

// restorePartition stores the wanted records of one partition, a few megabytes at a time.
func (r *Restorer) restorePartition(ctx context.Context, chain recordSource, service string, part int, wanted func(*wire.Item) bool) error {
	req := backupclient.RestoreRequest(service, part, chain.Newest().Partitions)
	chosen, err := r.chosen(ctx, service, part, chain.Newest().Partitions)
	if err != nil {
		return err
	}
	if r.Keys.Missing {
		req.Query.Set("missing", "true")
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
		req.Body = buf.Bytes()
		err := r.client.Retry(ctx, func() error {
			var done admin.Restored
			err := r.client.Send(ctx, req, func(body io.Reader) error { return json.NewDecoder(body).Decode(&done) })
			if err == nil && done.Records != records {
				err = fmt.Errorf("the node has stored %d of %d", done.Records, records)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("store records of partition %d of service %s: %w", part, service, err)
		}
		r.client.Report(0, records, size)
		buf.Reset()
		out = wire.NewBlockWriter(&buf)
		records = 0
		size = 0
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
