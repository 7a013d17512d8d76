package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/archive"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/storage"
)

func (a *app) restoreCommand() *cobra.Command {
	f := &backupFlags{}
	cmd := &cobra.Command{
		Use:   "restore URL",
		Short: "Restore a backup, or a moment of an archive, into the running cluster",
		Long: `Restore records and bucket properties into the running cluster, which may have other numbers of nodes,
replicas and partitions. From an archive, the newest state is restored, or that of --at. Everything is
verified first, and refused if it is damaged or incomplete. The cluster serves no requests until all is
there. One that already holds records requires --merge, which sets them back, or --missing, which does not.

The backup's timers, messages and tasks run as soon as they are due, even if they have run since. The command
says how many there are before it acts; see --dry-run and --paused.

` + urlHelp,
		Example: `  ringcore restore /backups/tuesday --verify
  ringcore restore /backups/tuesday
  ringcore restore s3://backups/shop --list
  ringcore restore s3://backups/shop --at 2026-03-01T14:05:09Z --paused
  ringcore restore s3://backups/shop --at 14:05:09 --bucket carts --missing`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var at time.Time
			if cmd.Flags().Changed("at") {
				at, err = parseMoment(f.at, time.Now())
			}
			if err == nil && f.list {
				err = refuseFlags(cmd, "does not go with --list", "verify", "merge", "users", "bucket", "missing", "paused", "dry-run")
			}
			if err == nil && f.verify {
				err = refuseFlags(cmd, "does not go with --verify", "bucket", "missing", "paused", "dry-run")
			}
			if err == nil {
				err = f.checkKeyFlags()
			}
			if err != nil {
				return err
			}
			return storeFailed(a.restoreFrom(cmd.Context(), args[0], at, f))
		},
	}
	f.add(cmd)
	cmd.Flags().StringVar(&f.at, "at", "", `the moment of an archive: 2026-03-01T14:05:09Z, 14:05:09 of today, or "10m ago"; nothing written later is restored`)
	cmd.Flags().BoolVar(&f.list, "list", false, "only list what can be restored, or with --at the segments around that moment; needs no cluster")
	cmd.Flags().BoolVar(&f.verify, "verify", false, "only verify the backup and its bases, or the archive; needs no cluster")
	cmd.Flags().BoolVar(&f.merge, "merge", false, "allow a non-empty cluster: restored records replace existing ones or become their siblings")
	cmd.Flags().BoolVar(&f.keys.Missing, "missing", false, "only the keys of kv that do not exist now; all else stays as it is")
	cmd.Flags().StringArrayVar(&f.keys.Buckets, "bucket", nil, "only this bucket of kv; may be repeated")
	cmd.Flags().BoolVar(&f.paused, "paused", false, "pause the timers, messages and tasks of the restored services, until ringcore service resume")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "check everything and say what would be restored and what would run, but change nothing")
	cmd.Flags().BoolVar(&f.users, "users", false, "also add the users that the cluster does not know; their tokens then work")
	return cmd
}

// restoreFrom does what the flags ask with the backup or archive at url.
func (a *app) restoreFrom(ctx context.Context, url string, at time.Time, f *backupFlags) error {
	folder, err := f.where.open(ctx, url)
	if err != nil {
		return err
	}
	if f.list && at.IsZero() {
		return a.list(ctx, folder)
	}
	if ar, err := archive.Open(ctx, folder); err == nil {
		return a.fromArchive(ctx, ar, at, f)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	chain, err := backup.OpenFolder(ctx, folder)
	switch {
	case err != nil:
		return err
	case !at.IsZero():
		return base.Usagef("leave out --at; only an archive, which backup --follow keeps, has many moments",
			"%s is a backup of one moment, %s", folder, base.LocalTime(chain.Newest().Begun))
	case f.verify:
		return a.verifyBackup(ctx, chain)
	}
	return a.restore(ctx, chain, nil, f)
}

// checkUsers refuses --users if the backup has none.
func (f *backupFlags) checkUsers(users json.RawMessage) error {
	if f.users && users == nil {
		return base.Usagef("leave out --users, and add them with ringcore user add", "nothing was restored: the backup was made without --users")
	}
	return nil
}

// verifySets reads all of a backup and of those that it builds on.
func (a *app) verifySets(ctx context.Context, chain backup.Chain) (*base.Progress, error) {
	parts := 0
	for _, s := range chain {
		for i := range s.Services {
			parts += len(s.Services[i].Parts)
		}
	}
	p := a.NewProgress("verify", parts)
	defer p.End()
	for _, s := range chain {
		err := s.Verify(func(n int) error {
			p.Add(1, int64(n))
			return ctx.Err()
		}, p.Step)
		if err != nil {
			return p, err
		}
	}
	return p, nil
}

// verifyBackup is restore --verify.
func (a *app) verifyBackup(ctx context.Context, chain backup.Chain) error {
	p, err := a.verifySets(ctx, chain)
	if err != nil {
		return err
	}
	var rows base.Rows
	var done []Done
	for _, s := range chain {
		d := doneOf(s)
		d.Records, d.Bytes = s.Size()
		done = append(done, d)
		kind := "full"
		if s.Base != nil {
			kind = "since " + s.Base.Dir
		}
		rows.Add(s.Dir, base.LocalTime(s.Begun), kind, d.Records, base.Size(d.Bytes))
	}
	a.noteTorn(chain.Newest().Dir, chain.Newest().Whole) // it replaces all that differs in its bases
	if a.JSON() {
		return a.PrintJSON(done)
	}
	if err := base.PrintTable(a.Out, "DIR BEGUN KIND RECORDS BYTES", rows); err != nil {
		return err
	}
	verdict := "whole and undamaged"
	if !chain.Newest().Whole {
		verdict = "the files are whole and undamaged, but transactions may be torn"
	}
	_, err = fmt.Fprintf(a.Out, "%s: %d records, %s read in %s\n", verdict, p.Records.Load(), base.Size(p.Bytes.Load()), time.Since(p.Begun).Round(time.Millisecond))
	return err
}

// restore puts a backup into the cluster. ar is the archive that it was made of, if any.
func (a *app) restore(ctx context.Context, chain backup.Chain, ar *archive.Archive, f *backupFlags) error {
	api, err := a.API()
	if err != nil {
		return err
	}
	defer api.KeepConnections(f.parallel)()
	var view admin.BackupView
	if err := api.Get(ctx, "/v1/backup", nil, &view); err != nil {
		return err
	}
	services, err := f.restored(chain.Newest(), &view)
	if err != nil {
		return err
	}
	if err := f.checkUsers(chain.Newest().Users); err != nil {
		return err
	}
	if err := f.fitKeys(chain.Newest(), &view); err != nil {
		return err
	}
	control, id := f.client(api, new(base.Progress)), chain.Newest().ID
	state, err := roleOf(ctx, control)
	if err != nil {
		return err
	}
	if err := f.checkRole(ctx, &state, id, services, ar); err != nil {
		return err
	}
	forecasts, err := a.inspect(ctx, f.restorer(control), chain, services, &view)
	if err != nil {
		return err
	}
	if err := f.checkBucketsKnown(chain.Newest(), forecasts); err != nil {
		return err
	}
	if err := f.checkRoom(ctx, api, &state, &view, services); err != nil {
		return err
	}
	moment := chain.Newest().Begun
	if ar != nil {
		moment = chain.Newest().Ended // as --at takes it
	}
	if err := a.announce(ctx, api, f, chain.Newest().Dir, moment, forecasts); err != nil || f.dryRun {
		return err
	}
	if !f.merge && !f.keys.Some() || restore.AwaitsBase(&state) {
		if err := control.BeginRestore(ctx, id, services); err != nil {
			return err
		}
	}
	if slices.Contains(services, codec.Service) { // buckets are of the key/value service
		if err := f.restorer(control).Buckets(ctx, chain.Newest().Buckets, &view, a.Note); err != nil {
			return err
		}
	}
	p := a.NewProgress("restore", len(services)*chain.Newest().Partitions)
	err = f.restorer(f.client(api, p)).Partitions(ctx, chain, services)
	p.End()
	if err == nil {
		err = control.EndRestore(ctx, id)
	}
	if err != nil {
		again := "run it again with --merge when all nodes are up: what is there already is stored once more"
		if f.keys.Missing {
			again = "run it again when all nodes are up"
		}
		return unfinished("the backup was not restored whole", err, again)
	}
	if f.users {
		if err := control.RestoreUsers(ctx, chain.Newest().Users, a.Note); err != nil {
			return err
		}
	}
	done := doneOf(chain.Newest())
	done.note(p)
	return a.Done("restored "+done.String(), done)
}

// inspect reads and checks all of a backup, and returns what its restore will do.
func (a *app) inspect(ctx context.Context, restorer *restore.Restorer, chain backup.Chain, services []string, view *admin.BackupView) ([]restore.Forecast, error) {
	if _, err := a.verifySets(ctx, chain); err != nil {
		return nil, err
	}
	if err := checkRecords(ctx, chain, services, &restorer.Keys, view); err != nil {
		return nil, err
	}
	a.noteTorn(chain.Newest().Dir, chain.Newest().Whole)
	return restorer.ForecastBackup(ctx, chain, services, view)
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
			const hint = "restore into a new cluster; or pass --merge: the backup's records then take the place of those under the same keys, and others stay; " +
				"or pass --missing, for only the keys of kv that do not exist"
			return base.Failf(base.ExitRefused, hint, "the cluster holds records of service %s already", service)
		}
	}
}

func doneOf(s *backup.Set) Done {
	return Done{Dir: s.Dir, ID: s.ID, Base: s.Base, Begun: s.Begun, Whole: s.Whole}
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
			if host.PlacedByKey(it.Key, ring.Partition(part), set.Partitions) {
				return nil
			}
			return &base.Failure{
				Code: base.ExitRefused,
				Err:  fmt.Errorf("nothing was restored: the keys of service %s do not tell to which of %d partitions its records belong", s.Name, view.Partitions),
				Hint: fmt.Sprintf("restore into a cluster of %d partitions, make the service a Placer, or choose others with --service", set.Partitions),
			}
		}
	}
	return nil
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
