package view

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// importParallel bounds the commands in flight per request. A segment has a few records for each of many partitions.
const importParallel = 64

// BeginImport commits that records of an archive are about to arrive, if the cluster can take them.
func (v *View) BeginImport(ctx context.Context, req admin.ImportRequest) (admin.StandbyView, error) {
	c, err := v.node.Serving()
	if err != nil {
		return admin.StandbyView{}, err
	}
	var head rounds.Head
	if req.Meta != nil {
		if err := json.Unmarshal(req.Meta, &head); err != nil {
			return admin.StandbyView{}, wire.Errorf(wire.BadRequest, "the description of segment %d: %v", req.To, err)
		}
	}
	if err := c.checkRemoved(ctx, &req, &head); err != nil {
		return admin.StandbyView{}, err
	}
	if err = c.checkSupports(&head); err == nil && req.Base != "" {
		err = c.beginBase(ctx, &req)
	}
	if err != nil {
		return admin.StandbyView{}, err
	}
	var buckets map[string]wire.BucketProps
	if req.Meta != nil {
		buckets = changedBuckets(c.Meta.State(), &head)
	}
	return c.changeStandby(ctx, metadata.BeginImport(req.Archive, req.URL, req.To, req.Fixed, buckets, head.Exact))
}

// checkRemoved refuses an import while the cluster has a service that the primary has removed. If its name has
// returned, the service must be empty.
func (c *Cluster) checkRemoved(ctx context.Context, req *admin.ImportRequest, head *rounds.Head) error {
	if at := c.Meta.State().Standby; at != nil && at.Begun >= req.To { // an earlier try has passed, and brought records
		return nil
	}
	for _, name := range req.Removed {
		if _, known := c.Known().Service(name); !known {
			continue
		}
		if !slices.ContainsFunc(head.Services, func(s rounds.Service) bool { return s.Name == name }) {
			return wire.Errorf(wire.Refused, "the primary has removed service %q: remove it here too, and follow again", name)
		}
		if used, err := c.withRecords(ctx); used[name] {
			return wire.Errorf(wire.Refused, "the primary has removed service %q and added it again: do the same here, and follow again", name)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// changedBuckets returns the properties that the buckets must get to be as in head; nil if they have them. A quorum
// of more replicas than there are here becomes one of all.
func changedBuckets(st *metadata.State, head *rounds.Head) map[string]wire.BucketProps {
	buckets := make(map[string]wire.BucketProps)
	for name, props := range head.Buckets {
		for _, q := range []*wire.Quorum{&props.R, &props.W, &props.PR, &props.PW} {
			if *q <= wire.MaxQuorum && int(*q) > st.Wanted() {
				*q = wire.QuorumAll
			}
		}
		buckets[name] = props
	}
	if maps.Equal(buckets, st.Buckets) && head.Exact == st.Ring.Policy.Default.Exact {
		return nil
	}
	return buckets
}

// checkSupports refuses the records of a cluster that has a service or a capability which this one lacks.
func (c *Cluster) checkSupports(head *rounds.Head) error {
	st := c.Known()
	for _, s := range head.Services {
		svc, known := st.Service(s.Name)
		if !known {
			return wire.Errorf(wire.NotSupported, "the archive has service %q, which this cluster lacks: start its nodes with the primary's program", s.Name)
		}
		if len(svc.Missing) > 0 {
			return wire.Errorf(wire.NotSupported, "%s", st.NotRunning(svc))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(head.Capabilities)) {
		if used, can := head.Capabilities[name], st.Common(name); can < used && name != metadata.MetadataCapability {
			return wire.Errorf(wire.NotSupported, "the primary uses version %d of the capability %s, and this cluster supports %d: upgrade it, or restart it without --hold; "+
				"ringcore cluster capabilities shows which members lack it", used, name, can)
		}
	}
	return nil
}

// beginBase closes a new cluster for an archive's base. It checks twice that the cluster is new: first so that a
// mistake disturbs no caller, and again when nobody can write any more.
func (c *Cluster) beginBase(ctx context.Context, req *admin.ImportRequest) error {
	if c.Meta.Ring().Policy.Role == ring.Primary {
		if err := c.checkNew(ctx); err != nil {
			return err
		}
	}
	if err := c.Meta.Propose(ctx, metadata.BeginRestore(req.Archive, req.Base, nil)); err != nil {
		return err
	}
	switch at := c.Meta.State().Standby; {
	case at.Begun > req.To:
		return wire.Errorf(wire.Refused, "an unfinished restore has brought records up to segment %d, and this one ends at %d: use a new cluster", at.Begun, req.To)
	case at.Begun > 0:
		return nil
	case !c.awaitState(ctx, roleTimeout, func(st *metadata.State) bool { return st.Ring.Policy.Changed == 0 }):
		return wire.Errorf(wire.Unavailable, "some members have not stopped taking writes yet: see ringcore cluster status")
	}
	err := c.checkNew(ctx)
	if errors.Is(err, &wire.Error{Code: wire.Unmet}) {
		return cmp.Or(c.Meta.Propose(ctx, metadata.Promote(c.Meta.State().Standby)), err)
	}
	return err
}

// checkNew fails with Unmet if a slot has any record. Even a tombstone would hide an older record of the archive.
func (c *Cluster) checkNew(ctx context.Context) error {
	used, err := c.withRecords(ctx)
	if len(used) > 0 {
		return wire.Errorf(wire.Unmet, "this cluster has records of service %s, or has had some: an archive is imported into a new cluster, "+
			"or into its own primary after ringcore standby demote", slices.Sorted(maps.Keys(used))[0])
	}
	return err
}

// withRecords returns the services that have records or tombstones, and an error if there may be more.
func (c *Cluster) withRecords(ctx context.Context) (map[string]bool, error) {
	sizes, used := c.askSizes(ctx), make(map[string]bool)
	for _, node := range sizes {
		for service, slots := range node {
			for _, size := range slots {
				if size.Records > 0 {
					used[service] = true
				}
			}
		}
	}
	for _, id := range c.others() {
		if _, answered := sizes[id]; !answered {
			return used, wire.Errorf(wire.Unavailable, "%s does not answer, and may have records: start it, or remove it from the cluster", c.name(id))
		}
	}
	return used, nil
}

// EndImport commits that the announced records have arrived.
func (v *View) EndImport(ctx context.Context, req admin.ImportEnd) (admin.StandbyView, error) {
	c, err := v.node.Serving()
	if err != nil {
		return admin.StandbyView{}, err
	}
	return c.changeStandby(ctx, metadata.EndImport(req.Archive, req.URL, req.From, metadata.Segment(req.To), req.Serve))
}

// Import merges the records of a round's stream into their partitions.
func (v *View) Import(ctx context.Context, archive string, blocks io.Reader) (done admin.Restored, err error) {
	c, err := v.node.Serving()
	if err != nil {
		return done, err
	}
	st := c.Meta.State()
	if st.Standby == nil || st.Standby.Source != archive || st.Standby.Begun == 0 {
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
		return c.importRecord(x, st, service, ring.Partition(from), of, it)
	})
	return done, x.finish(err)
}

// importRecord gives x a record from a partition of a ring whose size is of.
func (c *Cluster) importRecord(x *batcher, st *metadata.State, service string, from ring.Partition, of int, it *wire.Item) error {
	p, err := c.Vnodes.Place(service, it.Key, from, of, st.Ring.Q())
	key := it.Key
	if err == nil && host.IsHidden(key) && c.Vnodes.HasHidden(service) {
		_, key = host.PlaceHidden(key, from, of, st.Ring, st.Ring.Q())
	}
	if err != nil || key == nil {
		return err
	}
	b, r := x.batchOf(service, p), vnodes.Record{Stamp: it.Stamp, Value: it.Value}
	if it.Deleted {
		r.Flags = vnodes.FlagTombstone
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
func (v *View) MergeVersions(_ context.Context, service string, in *wire.BlockReader, out *wire.BlockWriter) error {
	c, err := v.node.Serving()
	if err != nil {
		return err
	}
	info, ok := c.Vnodes.Service(wire.ServiceID(service))
	if !ok {
		return noService(service)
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
