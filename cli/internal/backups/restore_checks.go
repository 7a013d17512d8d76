package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// checkUsers refuses --users if the backup has none.
func (f *backupFlags) checkUsers(users json.RawMessage) error {
	if f.users && users == nil {
		return base.Usagef("leave out --users, and add them with ringcore user add", "nothing was restored: the backup was made without --users")
	}
	return nil
}

// checkRoom refuses a primary that holds records where the flags allow none. In other roles it holds only a part of
// the same restore.
func (f *backupFlags) checkRoom(ctx context.Context, api *base.APIClient, state *admin.StandbyView, view *admin.BackupView, services []string) error {
	switch {
	case f.merge || f.keys.Missing || state.Role != admin.IsPrimary:
		return nil
	case f.keys.Some():
		return checkBucketsEmpty(ctx, f.restorer(f.client(api, new(base.Progress))))
	}
	return checkEmpty(ctx, api, view, services)
}

// checkMerge refuses a merge that could not set the keys of an exact service back whole.
func (f *backupFlags) checkMerge(ctx context.Context, merge *restore.Merge, state *admin.StandbyView, services []string, ar *archive.Archive) error {
	if !f.merge || restore.AwaitsBase(state) {
		return nil
	}
	staysOpen := func(name string) bool { return len(state.Services) > 0 && !slices.Contains(state.Services, name) }
	if slices.ContainsFunc(merge.Closes(services), staysOpen) {
		return f.refuseUnfinished(ctx, state, ar)
	}
	if state.Role != admin.IsPrimary { // the unfinished restore has found the services empty, or was checked
		return nil
	}
	err := merge.Check(ctx, services)
	if errors.Is(err, restore.ErrWouldMix) {
		return base.Failf(base.ExitRefused, "upgrade all nodes, and start them without a --hold of restore or metadata; or restore into a new cluster",
			"nothing was restored: %w", err)
	}
	return err
}

// restored are the services that are to be restored, if the cluster can take them.
func (f *backupFlags) restored(s *backup.Set, view *admin.BackupView) ([]string, error) {
	var names []string
	for _, sv := range s.Services {
		if f.services != nil && !slices.Contains(f.services, sv.Name) {
			continue
		}
		i := slices.IndexFunc(view.Services, func(x admin.BackupService) bool { return x.Name == sv.Name })
		if i < 0 {
			return nil, base.Failf(base.ExitRefused, "start the nodes with the program that has it, or choose others with --service",
				"the backup holds service %q, and the cluster has only %s", sv.Name, serviceNames(view.Services))
		}
		if err := checkAvailable(view.Services[i]); err != nil {
			return nil, err
		}
		names = append(names, sv.Name)
	}
	for _, name := range f.services {
		if !slices.Contains(names, name) {
			return nil, base.Usagef("", "the backup holds no service %q", name)
		}
	}
	if ahead := s.Newest.Sub(view.Time); ahead > 0 && !view.AnyStamps {
		return nil, base.Failf(base.ExitRefused, rounds.UpgradeForStamps,
			"the backup holds records written %s ahead of the cluster's clock: new writes would lie behind them", ahead.Round(time.Millisecond))
	}
	return names, nil
}

// checkEmpty refuses a cluster that holds records of the services.
func checkEmpty(ctx context.Context, api *base.APIClient, view *admin.BackupView, services []string) error {
	for _, service := range services {
		if slices.ContainsFunc(view.Services, func(s admin.BackupService) bool { return s.Name == service && s.Unused }) {
			continue
		}
		for part := range view.Partitions {
			r := base.Request{Method: http.MethodPost, Path: "/v1/backup/" + base.Segment(service) + "/" + strconv.Itoa(part), Body: new(storage.Tree).Append(nil)}
			r.Query = url.Values{"of": {strconv.Itoa(view.Partitions)}}
			refuse := func(body io.Reader) error { return refuseRecords(service, wire.NewBlockReader(body)) }
			if err := base.Retry(ctx, func() error { return api.Follow(ctx, r, refuse) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// refuseRecords fails at the first record of a partition. Those of the change feed do not count.
func refuseRecords(service string, records *wire.BlockReader) error {
	for {
		switch it, err := records.Item(nil); {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case service != codec.Service || codec.FeedBucket(it.Key) == "":
			const hint = "restore into a new cluster, started with --pause all if its program has schedules; or back this one up and pass --merge: the backup's records then take the place of those under the same keys, and others stay; " +
				"or pass --missing, for only the keys of kv that do not exist"
			return base.Failf(base.ExitRefused, hint, "the cluster holds records of service %s already", service)
		}
	}
}

// checkRecords refuses a backup that has a record which the cluster would refuse, before any is written.
func checkRecords(ctx context.Context, chain backup.Chain, services []string, keys *restore.Keys, view *admin.BackupView) error {
	for _, s := range view.Services {
		check := recordCheck(chain.Newest(), s, view)
		if check == nil || !slices.Contains(services, s.Name) {
			continue
		}
		for part := range chain.Newest().Partitions {
			err := chain.Records(s.Name, part, ctx.Err, func(it *wire.Item) error {
				if keys.Some() && !keys.InBuckets(it.Key) {
					return nil
				}
				return check(part, it)
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// recordCheck returns the test that each record of a service must pass; nil if the cluster takes all.
func recordCheck(set *backup.Set, s admin.BackupService, view *admin.BackupView) func(part int, it *wire.Item) error {
	switch {
	case s.Name == codec.Service && view.NoHashes && !setsMode(set, view):
		return func(_ int, it *wire.Item) error {
			bucket, _, _ := codec.SplitRecordKey(it.Key)
			if len(bucket) == 0 || !codec.HoldsHash(it.Value) {
				return nil
			}
			return &base.Failure{
				Code: base.ExitRefused,
				Err:  fmt.Errorf("nothing was restored: bucket %q holds hashes, which need an exact bucket, and this cluster has only quorum buckets", bucket),
				Hint: fmt.Sprintf("first run ringcore bucket set %s exact=true", base.ShellWord(string(bucket))),
			}
		}
	case s.PlacedByKey && set.Partitions != view.Partitions:
		return func(part int, it *wire.Item) error {
			if hasPlace(s, it, ring.Partition(part), set.Partitions, view.Partitions) {
				return nil
			}
			return &base.Failure{
				Code: base.ExitRefused,
				Err:  fmt.Errorf("nothing was restored: the keys of service %s do not tell to which of %d partitions its records belong", s.Name, view.Partitions),
				Hint: fmt.Sprintf("restore into a cluster of %d partitions, make the service a Placer, or choose others with --service; %s",
					set.Partitions, statebucket.PlaceAdvice),
			}
		}
	}
	return nil
}

// hasPlace reports whether a record from a partition of a ring of fromQ has a place in a ring of q.
func hasPlace(s admin.BackupService, it *wire.Item, from ring.Partition, fromQ, q int) bool {
	if s.PlacedByBucket && !host.IsHidden(it.Key) {
		return statebucket.Movable(s.Bucket, it.Key, it.Stamp, from, fromQ, q)
	}
	return host.PlacedByKey(it.Key, from, fromQ)
}

// setsMode reports whether the restore will set a bucket's mode, after which the cluster takes hashes.
func setsMode(set *backup.Set, view *admin.BackupView) bool {
	for name, props := range set.Buckets {
		if _, stays := view.Buckets[name]; !stays && props.Exact != wire.SwitchDefault {
			return true
		}
	}
	return false
}
