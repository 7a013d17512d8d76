package restore

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/backup"
	"github.com/ringcore/ringcore/internal/node/standby"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// restoreParallel bounds the commands in flight per request.
const restoreParallel = 8

// Target is a node as the target of restores and imports.
type Target struct {
	node   view.Node
	warned atomic.Int64 // see dueToWarn
}

// NewTarget returns the Target that stores records through node.
func NewTarget(node view.Node) *Target { return &Target{node: node} }

// BeginRestore closes services until EndRestore.
func (t *Target) BeginRestore(ctx context.Context, req admin.RestoreRequest) (admin.StandbyView, error) {
	c, err := t.node.Serving()
	if err != nil {
		return admin.StandbyView{}, err
	}
	if req.Merge {
		return beginMerge(ctx, c, &req)
	}
	st := c.Known()
	if st.Common(metadata.MetadataCapability) < metadata.ElasticVersion {
		return c.Role(), nil
	}
	source := req.Backup
	if backup.WholeKeys(c) { // older members take all of a source for the id
		source = view.RestoreSource(c.Meta.State(), req.Backup)
	}
	return standby.Commit(ctx, c, metadata.BeginRestore(source, "", req.Services))
}

// EndRestore opens the services again, if they were closed for that backup.
func (t *Target) EndRestore(ctx context.Context, req admin.RestoreRequest) (admin.StandbyView, error) {
	c, err := standby.Confirmed(ctx, t.node)
	if err != nil {
		return admin.StandbyView{}, err
	}
	switch at, s := c.Meta.State().Standby, c.Role(); {
	case s.Role != admin.IsRestoring:
		return s, nil
	case s.Source != req.Backup || at.Base != "" && !at.Whole():
		return s, wire.Errorf(wire.Refused, "%s", s.Advice)
	default:
		if err := repairIndexes(c, s.Services); err != nil {
			return s, err
		}
		return standby.Commit(ctx, c, metadata.Promote(at))
	}
}

// repairIndexes marks the indexes of restored services as damaged; of all if none is named.
func repairIndexes(c *view.Cluster, services []string) error {
	if len(services) == 0 {
		services = []string{""}
	}
	for _, service := range services {
		if err := c.DamageIndexes(service, func() error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// Restore stores the records of one backed-up partition. The parameter of is the source ring's
// size.
func (t *Target) Restore(ctx context.Context, service string, partition, of int, next func() (wire.Item, error)) (admin.Restored, error) {
	return t.restore(ctx, service, partition, of, false, next)
}

// RestoreMissing is Restore for the keys of kv that do not exist. It counts the others too.
func (t *Target) RestoreMissing(ctx context.Context, service string, partition, of int, next func() (wire.Item, error)) (admin.Restored, error) {
	return t.restore(ctx, service, partition, of, true, next)
}

func (t *Target) restore(ctx context.Context, service string, partition, of int, missing bool, next func() (wire.Item, error)) (admin.Restored, error) {
	var done admin.Restored
	c, err := backup.Serving(t.node)
	if err == nil {
		err = checkRestore(c, service, missing)
	}
	if err != nil {
		return done, err
	}
	if !ring.ValidPartitions(of) || partition < 0 || partition >= of {
		return done, wire.Errorf(wire.BadRequest, "there is no partition %d in a ring of %d", partition, of)
	}
	if c.Meta.Ring().Policy.RoleOf(service) != ring.Primary {
		return storeAll(ctx, c, service, partition, of, missing, next)
	}
	if c.Vnodes.HasHidden(service) && t.dueToWarn() {
		c.Log.Warn("records are restored into an exact service that is open, so its keys keep their later maps and calls; "+
			"restore --merge of this version sets them back whole", "service", service)
	}
	err = c.DamageIndexes(service, func() (err error) {
		done, err = storeAll(ctx, c, service, partition, of, missing, next)
		return err
	})
	return done, err
}

// dueToWarn is true at most once a minute.
func (t *Target) dueToWarn() bool {
	minute := time.Now().Unix() / 60
	return t.warned.Swap(minute) != minute
}

func storeAll(ctx context.Context, c *view.Cluster, service string, partition, of int, missing bool, next func() (wire.Item, error)) (done admin.Restored, _ error) {
	store := c.Router.Restore
	if missing {
		store = c.Router.RestoreMissing
	}
	q := c.Meta.Ring().Q()
	x := newBatcher(ctx, restoreParallel, func(ctx context.Context, b *batch, body []byte) error {
		return restoreBatch(ctx, c, q, func() error { return store(ctx, b.service, b.bucket, b.partition, body) })
	})
	mayDelete := sync.OnceValue(func() error { return checkDeletion(ctx, c, service, of) })
	for {
		it, err := next()
		if err == io.EOF {
			return done, x.finish(nil)
		}
		if err == nil && it.Deleted {
			err = mayDelete()
		}
		if err == nil {
			err = restoreRecord(c, x, q, service, ring.Partition(partition), of, &it)
		}
		if err != nil {
			return done, x.finish(err)
		}
		done.Records++
	}
}

// checkRestore refuses records with new stamps, if the cluster cannot take them now.
func checkRestore(c *view.Cluster, service string, missing bool) error {
	switch s := c.Role(); {
	case s.Role == admin.IsRestoring && s.Base != "":
		return wire.Errorf(wire.Refused, "%s", s.Advice)
	case missing && service != codec.Service:
		return wire.Errorf(wire.BadRequest, "only missing keys of %s can be restored: a record of service %s may depend on others", codec.Service, service)
	case missing && c.Capability(wire.RestoreCapability) == 0:
		return wire.Errorf(wire.NotSupported, "some member would replace keys that exist: ringcore cluster capabilities shows which lacks %s; "+
			"upgrade it, or restart it without --hold", wire.RestoreCapability)
	}
	return nil
}

// restoreRecord gives x, for a ring of q partitions, a record from a partition of a ring whose size is of.
func restoreRecord(c *view.Cluster, x *batcher, q int, service string, from ring.Partition, of int, it *wire.Item) error {
	if service == codec.Service && (codec.IsLockRecord(it.Key) || codec.FeedBucket(it.Key) != "") {
		return nil // open transactions and change feeds are not resumed
	}
	if it.Deleted {
		return x.add(x.batchOf(service, from), it.Key, &vnodes.Record{Flags: vnodes.FlagTombstone})
	}
	p, err := placeRecord(c, service, it, from, of, q)
	if err != nil {
		return err
	}
	var bucket []byte
	if service == codec.Service {
		bucket, _, _ = codec.SplitRecordKey(it.Key) // a malformed key has no bucket
		if backup.NoHashes(c) && codec.HoldsHash(it.Value) {
			return wire.Errorf(wire.Refused, "bucket %q holds hashes, which need an exact bucket, and this cluster has only quorum buckets: "+
				"first run ringcore bucket set %s exact=true", bucket, bucket)
		}
	}
	b := x.batchOf(service, p)
	if r := c.Meta.Ring(); b.count > 0 && (r.Exact(b.bucket) != r.Exact(string(bucket)) || b.bucket == "" && len(bucket) > 0) {
		x.flush(b)
		b = x.batchOf(service, p)
	}
	if b.count == 0 {
		b.bucket = string(bucket)
	}
	b.ordered = b.ordered || host.RestoreStageOf(it.Key, it.Value) < host.RestoreLastStage
	return x.add(b, it.Key, &vnodes.Record{Stamp: it.Stamp, Value: it.Value})
}

// restoreBatch stores a batch that was made for a ring of q partitions.
func restoreBatch(ctx context.Context, c *view.Cluster, q int, store func() error) error {
	_, err := c.AwaitSwitch(ctx)
	if err == nil && c.Meta.Ring().Q() == q {
		err = store()
		if err == nil {
			return nil
		}
	}
	if c.Meta.Ring().Q() != q { // clients of all versions retry after Unavailable
		return wire.Errorf(wire.Unavailable, "the ring has been resized: send the records again")
	}
	return err
}
