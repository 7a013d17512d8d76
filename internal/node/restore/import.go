package restore

import (
	"bytes"
	"context"
	"io"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// importParallel bounds the commands in flight per request. A segment has a few records for each of many partitions.
const importParallel = 64

// Import merges the records of a round's stream into their partitions.
func (t *Target) Import(ctx context.Context, archive string, blocks io.Reader) (done admin.Restored, err error) {
	c, err := t.node.Serving()
	if err == nil && !importing(c.Meta.State(), archive) { // it may just have begun at another node
		err = c.Confirm(ctx)
	}
	if err != nil {
		return done, err
	}
	st := c.Meta.State()
	if !importing(st, archive) {
		return done, wire.Errorf(wire.Conflict, "no import of archive %q has begun here", archive)
	}
	x := newBatcher(ctx, importParallel, func(ctx context.Context, b *batch, body []byte) error {
		return c.Router.Import(ctx, b.service, b.partition, body)
	})
	var of int // partitions of the source
	_, err = rounds.Read(blocks, func(h *rounds.Head) error {
		of = h.Partitions
		return nil
	}, func(service string, from int, it *wire.Item) error {
		done.Records++
		return importRecord(c, x, st, service, ring.Partition(from), of, it)
	})
	return done, x.finish(err)
}

// importing reports whether records of the archive have been announced.
func importing(st *metadata.State, archive string) bool {
	return st.Standby != nil && st.Standby.Source == archive && st.Standby.Begun > 0
}

// importRecord gives x a record from a partition of a ring whose size is of.
func importRecord(c *view.Cluster, x *batcher, st *metadata.State, service string, from ring.Partition, of int, it *wire.Item) error {
	p, err := placeRecord(c, service, it, from, of, st.Ring.Q())
	key := it.Key
	if err == nil && host.IsHidden(key) && c.Vnodes.HasHidden(service) {
		_, key = host.PlaceHidden(key, from, of, st.Ring, st.Ring.Q())
	}
	if err != nil || key == nil {
		return err
	}
	b := x.batchOf(service, p)
	r := vnodes.Record{Stamp: it.Stamp, Value: it.Value}
	if it.Deleted {
		r.Flags = vnodes.FlagTombstone
	}
	if statebucket.Named(it.Stamp) && c.Vnodes.HasHidden(service) {
		b.last[statebucket.NamedKey] = b.last[statebucket.NamedKey].Newer(vnodes.Record{Stamp: vnodes.Stamp{Time: it.Stamp.Time}})
	}
	// The record bypasses its bucket's change feed. Without the head, watchers from before a demotion learn of the gap.
	if demoted := st.Standby.Base == ""; demoted && service == codec.Service {
		bucket, _, _ := codec.SplitRecordKey(key)
		head := string(codec.FeedHeadKey(string(bucket)))
		b.last[head] = b.last[head].Newer(vnodes.Record{Stamp: it.Stamp, Flags: vnodes.FlagTombstone})
	}
	return x.add(b, key, &r)
}

// MergeVersions copies items in key order, and merges those of one key as the service's replicas would.
func (t *Target) MergeVersions(_ context.Context, service string, in *wire.BlockReader, out *wire.BlockWriter) error {
	c, err := t.node.Serving()
	if err != nil {
		return err
	}
	info, ok := c.Vnodes.Service(wire.ServiceID(service))
	if !ok {
		return view.NoService(service)
	}
	var last *wire.Item
	for {
		it, err := in.Item(nil)
		switch {
		case err != nil && err != io.EOF:
			return err
		case last == nil:
		case err == nil && bytes.Equal(last.Key, it.Key):
			if it, err = info.MergeFold(nil, last, &it); err != nil {
				return err
			}
		default:
			if err := out.Item(last); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return out.End()
		}
		last = &wire.Item{Key: bytes.Clone(it.Key), Stamp: it.Stamp, Deleted: it.Deleted, Value: bytes.Clone(it.Value)}
	}
}
