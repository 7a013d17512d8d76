package backups

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func (a *app) restoreCommand() *cobra.Command {
	f := &backupFlags{}
	cmd := &cobra.Command{
		Use:   "restore URL",
		Short: "Restore a backup, or a moment of an archive, into the running cluster",
		Long: `Restore records and bucket properties into the running cluster, which may have different numbers of nodes,
replicas and partitions. From an archive (a continuous backup), the command restores the newest state, or the
time given by --at. It verifies all files first, and refuses a damaged or incomplete backup. The services being
restored are offline until the restore has finished.

If the cluster already holds records, pass --merge to roll them back, or --missing to restore only the key/value
keys that no longer exist. With --merge, only your exact (strongly consistent) services go offline. Each of their
keys in the backup is rolled back completely, with its maps and pending calls. Other keys are untouched.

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
				err = refuseFlags(cmd, "does not go with --list", "verify", "merge", "users", "bucket", "missing", "paused", "dry-run", "accept-loss")
			}
			if err == nil && f.verify {
				err = refuseFlags(cmd, "does not go with --verify", "bucket", "missing", "paused", "dry-run", "accept-loss")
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
	cmd.Flags().BoolVar(&f.keys.Missing, "missing", false, "restore only those keys of the key/value store that do not exist now")
	cmd.Flags().StringArrayVar(&f.keys.Buckets, "bucket", nil, "only this bucket of kv; may be repeated")
	cmd.Flags().BoolVar(&f.acceptLoss, "accept-loss", false, "restore even if the backup, or that moment of the archive, lacks writes of a service")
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
	if err := a.checkLacks(f, chain.Newest().Dir, chain.Newest().Lacks, "use another backup"); err != nil {
		return err
	}
	return a.restore(ctx, chain, nil, f)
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
	a.noteLacks(chain.Newest().Dir, chain.Newest().Lacks)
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
	if len(chain.Newest().Lacks) > 0 {
		verdict = lackingVerdict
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
	control := f.client(api, new(base.Progress))
	id := chain.Newest().ID
	state, err := f.roleOf(ctx, control)
	if err != nil {
		return err
	}
	if err := f.checkRole(ctx, &state, id, services, ar); err != nil {
		return err
	}
	if err := checkLosses(ctx, api, services); err != nil && !f.keys.Some() { // the chosen keys may lie in other partitions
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
	merge := restore.Merge{Restorer: f.restorer(control), Chain: chain, View: &view, Note: a.Note}
	if err := f.checkMerge(ctx, &merge, &state, services, ar); err != nil {
		return err
	}
	moment := chain.Newest().Begun
	if ar != nil {
		moment = chain.Newest().Ended // as --at takes it
	}
	if err := a.announce(ctx, api, f, chain.Newest().Dir, moment, forecasts); err != nil || f.dryRun {
		return err
	}
	resumes := state.Role == admin.IsRestoring // perhaps a merge, whatever the flags say now
	intoEmpty := !resumes && !f.merge && !f.keys.Some()
	closes := intoEmpty || restore.AwaitsBase(&state)
	if closes {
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
	merge.Restorer = f.restorer(f.client(api, p))
	switch {
	case closes:
		err = merge.Partitions(ctx, chain, services)
	case resumes:
		err = merge.Finish(ctx, services, state.Services)
	default:
		err = merge.Run(ctx, services)
	}
	p.End()
	if err == nil && closes {
		err = control.EndRestore(ctx, id)
	}
	if err != nil {
		again := "run it again with --merge when all nodes are up: what is there already is stored once more"
		if f.keys.Missing {
			again = "run it again when all nodes are up"
		}
		return unfinished("the backup was not restored whole", err, afterLosses(ctx, api, services, again))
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

func doneOf(s *backup.Set) Done {
	return Done{Dir: s.Dir, ID: s.ID, Base: s.Base, Begun: s.Begun, Whole: s.Whole, Lacks: s.Lacks}
}
