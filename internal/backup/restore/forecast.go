package restore

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Forecast is what a restore will do to a service.
type Forecast struct {
	Service string `json:"service"`
	host.CallCensus
	// WasPaused says that its calls were paused then. They are again, unless the restore is into a cluster in use.
	WasPaused bool `json:"was_paused,omitempty"`
	// Targets are the services that are not restored, and get some of the messages.
	Targets []string `json:"targets,omitempty"`
	// Keys are those that will be stored, by bucket. They are counted only for kv, and if some are left out.
	Keys map[string]int64 `json:"keys,omitempty"`

	UnknownFields string `json:"unknown_fields,omitempty"` // its setting unknown-fields then, if the backup says
}

// ForecastBackup reads a backup, and returns a Forecast for each of the services.
func (r *Restorer) ForecastBackup(ctx context.Context, chain backup.Chain, services []string, view *admin.BackupView) ([]Forecast, error) {
	others := make(map[uint32]string)
	for _, s := range view.Services {
		if !slices.Contains(services, s.Name) {
			others[wire.ServiceID(s.Name)] = s.Name
		}
	}
	all := make([]Forecast, len(services))
	for i, service := range services {
		all[i].Service = service
		for _, s := range chain.Newest().Services {
			if s.Name == service {
				all[i].WasPaused = s.Paused
				all[i].UnknownFields = s.UnknownFields
			}
		}
		if service == codec.Service && !r.Keys.Some() { // it has no calls
			continue
		}
		if err := r.forecastService(ctx, chain, &all[i], others, view.Time); err != nil {
			return nil, err
		}
		slices.Sort(all[i].Targets)
	}
	return all, nil
}

func (r *Restorer) forecastService(ctx context.Context, chain backup.Chain, f *Forecast, others map[uint32]string, now time.Time) error {
	var mu sync.Mutex // guards f
	f.Keys = make(map[string]int64)
	of := chain.Newest().Partitions
	return r.client.EachPartition(ctx, []string{f.Service}, of, func(ctx context.Context, service string, p int) error {
		chosen, err := r.chosen(ctx, service, p, of)
		if err != nil {
			return err
		}
		return chain.Records(service, p, ctx.Err, func(it *wire.Item) error {
			mu.Lock()
			defer mu.Unlock()
			if service != codec.Service {
				f.Add(host.OutlookOf(it.Key, it.Value, now))
				f.noteTarget(it.Key, others)
			} else if r.Keys.InBuckets(it.Key) {
				f.countKey(it.Key, chosen(it.Key))
			}
			return nil
		})
	})
}

// noteTarget notes the service that a record is a message for, if that is one of others.
func (f *Forecast) noteTarget(key []byte, others map[uint32]string) {
	id, isMessage := host.MessageTarget(key)
	if name, ok := others[id]; isMessage && ok && !slices.Contains(f.Targets, name) {
		f.Targets = append(f.Targets, name)
	}
}

// countKey notes a key's bucket, and counts the key if it will be stored.
func (f *Forecast) countKey(record []byte, stored bool) {
	bucket, _, _ := codec.SplitRecordKey(record)
	n := f.Keys[string(bucket)]
	if stored {
		n++
	}
	f.Keys[string(bucket)] = n
}

// ForecastArchive is ForecastBackup for all services of a plan. It needs no cluster.
func ForecastArchive(ctx context.Context, a *archive.Archive, p *archive.Plan, now time.Time) ([]Forecast, error) {
	past, err := readHistory(ctx, a, p)
	if err != nil {
		return nil, err
	}
	versions := &callVersions{Spool: store.Spool{Memory: store.SpoolMemory}, now: now}
	defer versions.Close()
	if slices.ContainsFunc(past.last.Services, func(s rounds.Service) bool { return s.Name != codec.Service }) {
		err = a.EachPart(ctx, p.Base, 1, func(part *archive.Segment) error { return versions.add(ctx, part, past.inBase) })
		if err == nil {
			err = a.Each(ctx, p.From, p.To, func(segment *archive.Segment) error { return versions.add(ctx, segment, past.inLog) })
		}
		if err != nil {
			return nil, err
		}
	}
	var all []Forecast
	for _, s := range past.last.Services {
		if s.Unused {
			continue
		}
		census, err := versions.count(s.Name)
		if err != nil {
			return nil, err
		}
		all = append(all, Forecast{Service: s.Name, CallCensus: census, WasPaused: s.Paused, UnknownFields: s.UnknownFields})
	}
	return all, nil
}

// callShards is the number of files for the calls of a service. The keys of one file must fit into memory.
const callShards = 256

// callVersions keeps all versions of the calls of an archive, each with its outlook as its value.
type callVersions struct {
	store.Spool
	now time.Time
}

func shardName(service string, shard uint64) string { return fmt.Sprint(service, "/", shard) }

func (v *callVersions) add(ctx context.Context, segment *archive.Segment, skip outdated) error {
	if segment.Records == 0 {
		return nil
	}
	var of int
	head := func(h *rounds.Head) error {
		of = h.Partitions
		return nil
	}
	item := func(service string, p int, it *wire.Item) error {
		if !host.IsCall(it.Key) || skip.has(service, segment) {
			return nil
		}
		// A message's key depends on the ring, which may have changed between two versions.
		_, key := host.PlaceHidden(it.Key, ring.Partition(p), of, new(ring.Ring), ring.MinPartitions)
		version := wire.Item{Key: key, Stamp: it.Stamp, Deleted: it.Deleted}
		if !it.Deleted {
			version.Value = []byte{byte(host.OutlookOf(it.Key, it.Value, v.now))}
		}
		return v.Append(shardName(service, xxhash.Sum64(key)%callShards), wire.AppendItem(nil, &version))
	}
	return segment.Read(ctx, func(blocks io.Reader) error {
		_, err := rounds.Read(blocks, head, item)
		return err
	})
}

// count counts the calls of a service by their newest versions.
func (v *callVersions) count(service string) (census host.CallCensus, _ error) {
	for shard := range uint64(callShards) {
		newest := make(map[string]wire.Item)
		err := v.Items(shardName(service, shard), func(it wire.Item) error {
			have, known := newest[string(it.Key)]
			if order := it.Stamp.Compare(have.Stamp); !known || order > 0 || order == 0 && it.Deleted {
				newest[string(it.Key)] = it
			}
			return nil
		})
		if err != nil {
			return census, err
		}
		for _, it := range newest {
			if !it.Deleted {
				census.Add(host.CallOutlook(it.Value[0]))
			}
		}
	}
	return census, nil
}
