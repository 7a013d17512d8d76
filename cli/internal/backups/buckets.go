package backups

import (
	"context"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// checkKeyFlags checks --bucket and --missing, either of which restores only kv.
func (f *backupFlags) checkKeyFlags() error {
	switch {
	case !f.keys.Some():
		return nil
	case f.keys.Missing && f.merge:
		return base.Usagef("pass one of them", "--missing leaves the keys alone that exist, and --merge sets them back")
	case slices.Contains(f.keys.Buckets, ""):
		return base.Usagef("pass for example --bucket default", "--bucket is empty")
	case slices.ContainsFunc(f.services, func(name string) bool { return name != codec.Service }):
		return base.Usagef("restore the other services with a command of their own", "--bucket and --missing choose keys of the service kv only")
	}
	f.services = []string{codec.Service}
	return nil
}

// fitKeys checks that the cluster can restore the chosen keys, and drops the properties of buckets that are to stay.
func (f *backupFlags) fitKeys(set *backup.Set, view *admin.BackupView) error {
	f.keys.Partitions = view.Partitions
	if f.keys.Missing && !view.Missing {
		return base.Failf(base.ExitRefused, "upgrade all nodes, and start them without a --hold of "+wire.RestoreCapability,
			"nothing was restored: some member would replace keys that exist")
	}
	if f.keys.Some() {
		maps.DeleteFunc(set.Buckets, func(name string, _ wire.BucketProps) bool {
			return f.keys.Missing || !slices.Contains(f.keys.Buckets, name)
		})
	}
	return nil
}

// checkBucketsEmpty refuses a cluster that has a key in one of the chosen buckets.
func checkBucketsEmpty(ctx context.Context, restorer *restore.Restorer) error {
	refuse := func(record []byte) error {
		bucket, _, _ := codec.SplitRecordKey(record)
		return base.Failf(base.ExitRefused, "pass --missing to leave its keys as they are, or --merge to set them back", "bucket %q holds keys already", bucket)
	}
	for p := range restorer.Keys.Partitions {
		if err := restorer.EachKey(ctx, p, refuse); err != nil {
			return err
		}
	}
	return nil
}

// checkBucketsKnown refuses a bucket of which the backup has nothing: its name is probably mistyped.
func (f *backupFlags) checkBucketsKnown(set *backup.Set, forecasts []restore.Forecast) error {
	for _, name := range f.keys.Buckets {
		_, hasKeys := forecasts[0].Keys[name]
		_, hasProperties := set.Buckets[name]
		if !hasKeys && !hasProperties {
			return base.Usagef("check its name, and the moment; with --missing --dry-run and no --bucket, all are listed", "the backup holds no bucket %q", name)
		}
	}
	return nil
}
