package view

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// BackupCapability marks support for backup and restore.
const BackupCapability = "backup"

// restoreParallel bounds the commands in flight per request.
const restoreParallel = 8

// leafTries limits the attempts to read only the changed hash tree leaves. If concurrent writes
// keep changing other leaves, the whole partition is read.
const leafTries = 3

// backupCluster returns the cluster if the node is serving and all members support backups.
func (v *View) backupCluster() (*Cluster, error) {
	c, err := v.node.Serving()
	if err == nil && c.Capability(BackupCapability) < 1 {
		err = wire.Errorf(wire.NotSupported, "some member is of a version that knows no backups: ringcore cluster capabilities shows which; upgrade it, or restart it without --hold")
	}
	return c, err
}

// Backup returns the cluster metadata that a backup needs.
func (v *View) Backup(context.Context) (admin.BackupView, error) {
	c, err := v.backupCluster()
	if err != nil {
		return admin.BackupView{}, err
	}
	st := c.Known()
	b := admin.BackupView{
		ClusterID: st.ClusterID, Time: time.Now().UTC(), Version: c.Self.Version, Epoch: uint64(st.Epoch),
		Partitions: st.Ring.Q(), Replicas: st.Ring.N, Buckets: make(map[string]wire.BucketProps), NoHashes: c.noHashes(),
		Whole: c.checkRounds(st) == nil, Missing: c.Capability(wire.RestoreCapability) > 0,
		AnyStamps: c.Clocks.Timeline().Enabled(),
	}
	for _, r := range st.Ring.Policy.Resizes {
		b.Resized = time.UnixMilli(r.Time).UTC()
	}
	maps.Copy(b.Buckets, st.Buckets)
	pauses := st.Paused()
	for _, svc := range st.Services() {
		s := admin.BackupService{Name: svc.Name, Replicas: cmp.Or(svc.Replicas, st.Ring.N), PlacedByKey: !c.Vnodes.HasPlacer(svc.Name)}
		if slices.Contains(svc.Missing, c.Self.ID) || c.failing(st, svc) > 0 {
			s.Unavailable = st.NotRunning(svc)
		}
		_, s.Paused = pauses[svc.Name]
		b.Services = append(b.Services, s)
	}
	return b, nil
}

// noHashes reports whether the cluster can still be rolled back to a version that cannot read hashes.
func (c *Cluster) noHashes() bool {
	return c.Capability(metadata.MetadataCapability) < metadata.PolicyVersion
}

// readablePartition is backupCluster for a read of a service's partition, in a ring whose size is of.
func (v *View) readablePartition(ctx context.Context, service string, partition, of int) (*Cluster, error) {
	c, err := v.backupCluster()
	switch {
	case err != nil:
		return nil, err
	case !ring.ValidPartitions(of):
		return nil, wire.Errorf(wire.BadRequest, "no ring has %d partitions: GET /v1/backup gives their number", of)
	case partition < 0 || partition >= of:
		return nil, wire.Errorf(wire.NotFound, "there is no partition %d", partition)
	}
	if err := c.checkRestored(service); err != nil {
		return nil, err
	}
	return c.awaitSwitch(ctx) // the caller may count the new partitions already
}

// partitions is the size of the ring that the node serves; 0 without one.
func (v *View) partitions() int {
	c, err := v.node.Cluster()
	if err != nil {
		return 0
	}
	return c.Vnodes.Ring().Q()
}

// checkSize fails unless the node serves that many partitions. That number only rises, so if it holds after a read, it has
// held when that began.
func (c *Cluster) checkSize(partitions int) error {
	if q := c.Newest().Vnodes.Ring().Q(); q != partitions {
		return wire.Errorf(wire.Conflict, "the ring has %d partitions now, not %d: begin again", q, partitions)
	}
	return nil
}

// Fold is FoldOf in the present ring.
func (v *View) Fold(ctx context.Context, service string, partition int, known []byte, begin func(leaves []byte) error, emit func(*wire.Item) error) error {
	return v.FoldOf(ctx, service, partition, v.partitions(), known, begin, emit)
}

// FoldOf reads a partition's records in the leaves that differ from the hash tree known.
func (v *View) FoldOf(ctx context.Context, service string, partition, of int, known []byte, ready func(leaves []byte) error, emit func(*wire.Item) error) error {
	c, err := v.readablePartition(ctx, service, partition, of)
	if err != nil {
		return err
	}
	p, begin := ring.Partition(partition), func(leaves []byte) error {
		if err := c.checkSize(of); err != nil {
			return err
		}
		return ready(leaves)
	}
	if c.Meta.Ring().Policy.Role == ring.Standby { // an import may bring a part of a transaction at any moment
		return wire.Errorf(wire.Refused, "this cluster is a standby, which is neither backed up nor restored: use its primary or its archive, or promote it")
	}
	if len(known) == 0 {
		return c.foldRecords(ctx, service, p, storage.AllLeaves(), nil, begin, emit)
	}
	tree, ok := storage.ParseTree(known)
	if !ok {
		return wire.Errorf(wire.BadRequest, "a hash tree has %d bytes, not %d", storage.TreeSize, len(known))
	}
	var leaves storage.Leaves
	for range leafTries {
		err := c.Router.Fold(ctx, service, p, host.FoldDiffer(&tree), func(it *wire.Item) error {
			differ, ok := storage.ParseLeaves(it.Value)
			if !ok {
				return wire.ErrBody
			}
			leaves.Add(&differ)
			return nil
		})
		if err == nil && !leaves.Empty() {
			err = c.foldRecords(ctx, service, p, leaves, &tree, begin, emit)
		} else if err == nil {
			err = begin(leaves[:])
		}
		if e, ok := errors.AsType[*wire.Error](err); !ok || e.Code != wire.Conflict {
			return err
		}
	}
	return c.foldRecords(ctx, service, p, storage.AllLeaves(), nil, begin, emit)
}

// foldRecords reads a partition's records in leaves. The other leaves must match rest, if set.
func (c *Cluster) foldRecords(ctx context.Context, service string, p ring.Partition, leaves storage.Leaves, rest *storage.Tree,
	begin func(leaves []byte) error, emit func(*wire.Item) error,
) error {
	begun := false
	err := c.Router.Fold(ctx, service, p, host.FoldRecords(&leaves, rest), func(it *wire.Item) error {
		if !begun { // delayed, so that an early failure can still be an error response
			begun = true
			if err := begin(leaves[:]); err != nil {
				return err
			}
		}
		return emit(it)
	})
	if err == nil && !begun {
		err = begin(leaves[:])
	}
	return err
}

// Restore stores the records of one backed-up partition. The parameter of is the source ring's
// size.
func (v *View) Restore(ctx context.Context, service string, partition, of int, next func() (wire.Item, error)) (admin.Restored, error) {
	return v.restore(ctx, service, partition, of, false, next)
}

// RestoreMissing is Restore for the keys of kv that do not exist. It counts the others too.
func (v *View) RestoreMissing(ctx context.Context, service string, partition, of int, next func() (wire.Item, error)) (admin.Restored, error) {
	return v.restore(ctx, service, partition, of, true, next)
}

func (v *View) restore(ctx context.Context, service string, partition, of int, missing bool, next func() (wire.Item, error)) (admin.Restored, error) {
	var done admin.Restored
	c, err := v.backupCluster()
	if err == nil {
		err = c.checkRestore(service, missing)
	}
	if err != nil {
		return done, err
	}
	store := c.Router.Restore
	if missing {
		store = c.Router.RestoreMissing
	}
	if !ring.ValidPartitions(of) || partition < 0 || partition >= of {
		return done, wire.Errorf(wire.BadRequest, "there is no partition %d in a ring of %d", partition, of)
	}
	q := c.Meta.Ring().Q()
	x := newBatcher(ctx, restoreParallel, func(ctx context.Context, b *batch, body []byte) error {
		return c.restoreBatch(ctx, q, func() error { return store(ctx, b.service, b.bucket, b.partition, body) })
	})
	for {
		it, err := next()
		if err == io.EOF {
			return done, x.finish(nil)
		}
		if err == nil {
			err = c.restoreRecord(x, q, service, ring.Partition(partition), of, &it)
		}
		if err != nil {
			return done, x.finish(err)
		}
		done.Records++
	}
}

// checkRestore refuses records with new stamps, if the cluster cannot take them now.
func (c *Cluster) checkRestore(service string, missing bool) error {
	switch s := c.standby(); {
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
func (c *Cluster) restoreRecord(x *batcher, q int, service string, from ring.Partition, of int, it *wire.Item) error {
	if service == codec.Service && (codec.IsLockRecord(it.Key) || codec.FeedBucket(it.Key) != "") {
		return nil // open transactions and change feeds are not resumed
	}
	p, err := c.Vnodes.Place(service, it.Key, from, of, q)
	if err != nil {
		return err
	}
	var bucket []byte
	if service == codec.Service {
		bucket, _, _ = codec.SplitRecordKey(it.Key) // a malformed key has no bucket
		if c.noHashes() && codec.HoldsHash(it.Value) {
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
func (c *Cluster) restoreBatch(ctx context.Context, q int, store func() error) error {
	_, err := c.awaitSwitch(ctx)
	if err == nil && c.Meta.Ring().Q() == q {
		err = store()
		if err == nil {
			return nil
		}
	}
	if c.Meta.Ring().Q() != q { // with this code, clients of all versions do
		return wire.Errorf(wire.Unavailable, "the ring has been resized: send the records again")
	}
	return err
}

// Export is ExportOf in the present ring.
func (v *View) Export(ctx context.Context, partition int, bucket string, emit func(line []byte) error) error {
	return v.ExportOf(ctx, partition, v.partitions(), bucket, emit)
}

// ExportOf emits a partition's keys and values. The node decodes them, so that clients need not know
// the storage format.
func (v *View) ExportOf(ctx context.Context, partition, of int, bucket string, emit func(line []byte) error) error {
	c, err := v.readablePartition(ctx, codec.Service, partition, of)
	if err != nil {
		return err
	}
	begun, fold := time.Now(), host.FoldRecords(new(storage.AllLeaves()), nil)
	if bucket != "" && c.Meta.State().Common(metadata.MetadataCapability) >= metadata.ElasticVersion {
		fold = host.FoldPrefix(codec.RecordKey(bucket, nil))
	}
	return c.foldKeys(ctx, ring.Partition(partition), of, fold, nil, func(it *wire.Item) error {
		line, ok, err := codec.LineOf(it, begun)
		if err != nil {
			return err
		}
		if !ok || bucket != "" && string(line.Bucket) != bucket {
			return emit(nil)
		}
		b, err := line.Encode()
		if err != nil {
			return err
		}
		return emit(b)
	})
}

// foldKeys emits the key/value records of partition p of a ring whose size is of, beyond the key after. Once a resize has
// split p, it goes on in its children.
func (c *Cluster) foldKeys(ctx context.Context, p ring.Partition, of int, fold, after []byte, emit func(*wire.Item) error) error {
	begun, after := false, slices.Clone(after)
	err := c.Router.Fold(ctx, codec.Service, p, fold, func(it *wire.Item) error {
		if !begun {
			if err := c.checkSize(of); err != nil {
				return err
			}
		}
		if begun = true; bytes.Compare(it.Key, after) <= 0 {
			return nil
		}
		after = append(after[:0], it.Key...)
		return emit(it)
	})
	if !begun {
		err = cmp.Or(c.checkSize(of), err)
	}
	q := c.Newest().Vnodes.Ring().Q()
	if q <= of || !errors.Is(err, &wire.Error{Code: wire.Conflict}) {
		return err
	}
	for _, child := range p.Children(of, q) {
		if err := c.foldKeys(ctx, child, q, fold, after, emit); err != nil {
			return err
		}
	}
	return nil
}
