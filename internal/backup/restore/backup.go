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
	chosen, err := r.chosen(ctx, service, part, chain.Newest().Partitions)
	if err != nil {
		return err
	}
	out := r.newSender(service, part, chain.Newest().Partitions)
	flush := func() error { return out.flush(ctx) }
	err = chain.Records(service, part, flush, func(it *wire.Item) error {
		if !wanted(it) || !chosen(it.Key) {
			return nil
		}
		return out.add(ctx, it)
	})
	if err != nil {
		return err
	}
	return flush()
}

// sender splits the records of one partition into requests. Those of one request must be in the order of their keys.
type sender struct {
	client *backupclient.Client
	part   rounds.Part
	req    backupclient.Request

	body           bytes.Buffer
	out            *wire.BlockWriter
	items          int64
	records, bytes int64 // of the items that are no deletions
}

func (r *Restorer) newSender(service string, part, of int) *sender {
	s := &sender{client: r.client, part: rounds.Part{Service: service, Partition: part}, req: backupclient.RestoreRequest(service, part, of)}
	s.out = wire.NewBlockWriter(&s.body)
	if r.Keys.Missing {
		s.req.Query.Set("missing", "true")
	}
	return s
}

func (s *sender) add(ctx context.Context, it *wire.Item) error {
	s.items++
	if !it.Deleted {
		s.records++
		s.bytes += int64(len(it.Key) + len(it.Value))
	}
	if err := s.out.Item(it); err != nil || s.body.Len() < restoreBody {
		return err
	}
	return s.flush(ctx)
}

func (s *sender) flush(ctx context.Context) error {
	if s.items == 0 {
		return nil
	}
	if err := s.out.End(); err != nil {
		return err
	}
	s.req.Body = s.body.Bytes()
	err := s.client.Retry(ctx, func() error {
		var done admin.Restored
		err := s.client.Send(ctx, s.req, func(body io.Reader) error { return json.NewDecoder(body).Decode(&done) })
		if err == nil && done.Records != s.items {
			err = fmt.Errorf("the node has stored %d of %d", done.Records, s.items)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("store records of partition %d of service %s: %w", s.part.Partition, s.part.Service, err)
	}
	s.client.Report(0, s.records, s.bytes)
	s.body.Reset()
	s.out = wire.NewBlockWriter(&s.body)
	s.items = 0
	s.records = 0
	s.bytes = 0
	return nil
}
