package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/unknownfields/origin"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Capability marks support for backup and restore.
const Capability = "backup"

// leafTries limits the attempts to read only the changed hash tree leaves. If concurrent writes
// keep changing other leaves, the whole partition is read.
const leafTries = 3

// Source is a node as the source of backups, archives and exports.
type Source struct{ node view.Node }

// NewSource returns the Source that reads records through node.
func NewSource(node view.Node) *Source { return &Source{node} }

// Serving returns the cluster if the node is serving and all members support backups.
func Serving(node view.Node) (*view.Cluster, error) {
	c, err := node.Serving()
	if err == nil && c.Capability(Capability) < 1 {
		err = wire.Errorf(wire.NotSupported, "some member is of a version that knows no backups: ringcore cluster capabilities shows which; upgrade it, or restart it without --hold")
	}
	return c, err
}

// Backup returns the cluster metadata that a backup needs.
func (src *Source) Backup(context.Context) (admin.BackupView, error) {
	c, err := Serving(src.node)
	if err != nil {
		return admin.BackupView{}, err
	}
	st := c.Known()
	b := admin.BackupView{
		ClusterID: st.ClusterID, Time: time.Now().UTC(), Version: c.Self.Version, Epoch: uint64(st.Epoch),
		Partitions: st.Ring.Q(), Replicas: st.Ring.N, Buckets: make(map[string]wire.BucketProps), NoHashes: NoHashes(c),
		Whole: checkRounds(c, st) == nil, Missing: c.Capability(wire.RestoreCapability) > 0,
		AnyStamps: c.Clocks.Timeline().Enabled(), WholeKeys: WholeKeys(c), Partial: c.Partial(),
	}
	for _, r := range st.Ring.Policy.Resizes {
		b.Resized = time.UnixMilli(r.Time).UTC()
	}
	maps.Copy(b.Buckets, st.Buckets)
	pauses := st.Paused()
	for _, svc := range st.Services() {
		s := admin.BackupService{Name: svc.Name, Replicas: cmp.Or(svc.Replicas, st.Ring.N), PlacedByKey: !c.Vnodes.HasPlacer(svc.Name)}
		if slices.Contains(svc.Missing, c.Self.ID) || c.FailingPartitions(st, svc) > 0 {
			s.Unavailable = st.NotRunning(svc)
		}
		s.Bucket, s.PlacedByBucket = c.Vnodes.DeclaredBucket(svc.Name)
		s.Unused = unused(st, svc)
		s.Exact = c.Vnodes.HasHidden(svc.Name)
		_, s.Paused = pauses[svc.Name]
		s.UnknownFields = origin.UnknownFields(st, svc.Name)
		b.Services = append(b.Services, s)
	}
	return b, nil
}

// WholeKeysVersion is the version of wire.RestoreCapability from which a restore can delete records.
const WholeKeysVersion = 2

// WholeKeys reports whether a restore can close a service, and delete what its keys have gained since a backup.
func WholeKeys(c *view.Cluster) bool {
	return c.Capability(wire.RestoreCapability) >= WholeKeysVersion && c.Known().Common(metadata.MetadataCapability) >= metadata.ElasticVersion
}

// NoHashes reports whether the cluster can still be rolled back to a version that cannot read hashes.
func NoHashes(c *view.Cluster) bool {
	return c.Capability(metadata.MetadataCapability) < metadata.PolicyVersion
}

// readablePartition is Serving for a read of a service's partition, in a ring whose size is of.
func (src *Source) readablePartition(ctx context.Context, service string, partition, of int) (*view.Cluster, error) {
	c, err := Serving(src.node)
	switch {
	case err != nil:
		return nil, err
	case !ring.ValidPartitions(of):
		return nil, wire.Errorf(wire.BadRequest, "no ring has %d partitions: GET /v1/backup gives their number", of)
	case partition < 0 || partition >= of:
		return nil, wire.Errorf(wire.NotFound, "there is no partition %d", partition)
	}
	if err := checkRestored(c, service); err != nil {
		return nil, err
	}
	return c.AwaitSwitch(ctx) // the caller may count the new partitions already
}

// partitions is the size of the ring that the node serves; 0 without one.
func (src *Source) partitions() int {
	c, err := src.node.Cluster()
	if err != nil {
		return 0
	}
	return c.Vnodes.Ring().Q()
}

// checkSize fails unless the node serves that many partitions. That number only rises, so if it holds after a read, it has
// held when that began.
func checkSize(c *view.Cluster, partitions int) error {
	if q := c.Newest().Vnodes.Ring().Q(); q != partitions {
		return wire.Errorf(wire.Conflict, "the ring has %d partitions now, not %d: begin again", q, partitions)
	}
	return nil
}

// Fold is FoldOf in the present ring.
func (src *Source) Fold(ctx context.Context, service string, partition int, known []byte, begin func(leaves []byte) error, emit func(*wire.Item) error) error {
	return src.FoldOf(ctx, service, partition, src.partitions(), known, begin, emit)
}

// FoldOf reads a partition's records in the leaves that differ from the hash tree known.
func (src *Source) FoldOf(ctx context.Context, service string, partition, of int, known []byte, ready func(leaves []byte) error, emit func(*wire.Item) error) error {
	c, err := src.readablePartition(ctx, service, partition, of)
	if err != nil {
		return err
	}
	p := ring.Partition(partition)
	begin := func(leaves []byte) error {
		if err := checkSize(c, of); err != nil {
			return err
		}
		return ready(leaves)
	}
	if c.Meta.Ring().Policy.Role == ring.Standby { // an import may bring a part of a transaction at any moment
		return wire.Errorf(wire.Refused, "this cluster is a standby, which is neither backed up nor restored: use its primary or its archive, or promote it")
	}
	if len(known) == 0 {
		return foldRecords(ctx, c, service, p, storage.AllLeaves(), nil, begin, emit)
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
			err = foldRecords(ctx, c, service, p, leaves, &tree, begin, emit)
		} else if err == nil {
			err = begin(leaves[:])
		}
		if e, ok := errors.AsType[*wire.Error](err); !ok || e.Code != wire.Conflict {
			return err
		}
	}
	return foldRecords(ctx, c, service, p, storage.AllLeaves(), nil, begin, emit)
}

// FoldClosed reads all records of a partition for the restore that has closed its service.
func (src *Source) FoldClosed(ctx context.Context, service string, partition, of int, begin func(leaves []byte) error, emit func(*wire.Item) error) error {
	c, err := Serving(src.node)
	if err == nil {
		err = cmp.Or(CheckClosed(ctx, c, service), checkSize(c, of))
	}
	if err != nil {
		return err
	}
	if partition < 0 || partition >= of {
		return wire.Errorf(wire.NotFound, "there is no partition %d", partition)
	}
	return foldRecords(ctx, c, service, ring.Partition(partition), storage.AllLeaves(), nil, begin, emit)
}

// CheckClosed fails unless a restore has closed a service.
func CheckClosed(ctx context.Context, c *view.Cluster, service string) error {
	closed := func() bool { return c.Meta.Ring().Policy.RoleOf(service) == ring.Restoring }
	if closed() {
		return nil
	}
	if err := c.Confirm(ctx); err != nil || closed() { // it may just have been closed at another node
		return err
	}
	return wire.Errorf(wire.Refused, "no restore has closed service %s: run the restore again", service)
}

// foldRecords reads a partition's records in leaves. The other leaves must match rest, if set.
func foldRecords(ctx context.Context, c *view.Cluster, service string, p ring.Partition, leaves storage.Leaves, rest *storage.Tree,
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

// checkRestored refuses to hand out the records of a service whose restore is unfinished.
func checkRestored(c *view.Cluster, service string) error {
	if c.Meta.Ring().Policy.RoleOf(service) == ring.Restoring {
		return wire.Errorf(wire.Refused, "%s", c.Role().Advice)
	}
	return nil
}
