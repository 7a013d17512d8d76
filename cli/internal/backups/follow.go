package backups

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// followFlags are the flags of backup --follow.
type followFlags struct {
	on, end                bool
	every, keep, baseEvery time.Duration
}

// Limits of --every. An archiver that is silent for much longer counts as lagging.
const (
	minEvery = 100 * time.Millisecond
	maxEvery = time.Hour
)

func (f *followFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.on, "follow", false, "keep an archive of all changes, until stopped")
	cmd.Flags().BoolVar(&f.end, "end", false, "tell the cluster that the archive at URL, or with that id, will not be continued; it can still be restored")
	base.DurationFlag(cmd, &f.every, "every", archive.DefaultEvery, "with --follow: how often changes are stored")
	base.DurationFlag(cmd, &f.keep, "keep", archive.DefaultKeep, "with --follow: how far back any moment can be restored, such as 36h or 30d")
	base.DurationFlag(cmd, &f.baseEvery, "base-every", 0, "with --follow: how often all records are stored anew; 24h by default, or --keep if that is shorter")
}

func (f *followFlags) check(cmd *cobra.Command, where *storeFlags) error {
	if f.end {
		return refuseFlags(cmd, "does not go with --end", "follow", "every", "keep", "base-every", "base", "service", "users")
	}
	if !f.on {
		return refuseFlags(cmd, "needs --follow", "every", "keep", "base-every")
	}
	switch {
	case f.every < minEvery || f.every > maxEvery:
		return base.Usagef("pass for example --every 1s", "--every is %s, must be %s to %s", f.every, minEvery, maxEvery)
	case f.keep < f.every:
		return base.Usagef("pass for example --keep 7d", "--keep is %s, must be at least --every, %s", f.keep, f.every)
	case f.baseEvery < f.every && cmd.Flags().Changed("base-every"):
		return base.Usagef("pass for example --base-every 24h", "--base-every is %s, must be at least --every, %s", f.baseEvery, f.every)
	case where.keyFile == "" && len(where.recipients) > 0:
		return base.Usagef("pass --key-file too", "--follow reads the archive that it continues, and --recipient cannot decrypt")
	}
	return refuseFlags(cmd, "does not go with --follow: an archive holds all services and makes its own bases", "base", "service", "parallel")
}

// refuseFlags fails if one of the flags was given.
func refuseFlags(cmd *cobra.Command, why string, names ...string) error {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			return base.Usagef("see "+cmd.CommandPath()+" --help", "--%s %s", name, why)
		}
	}
	return nil
}

// follow is backup --follow. Being stopped is its normal end.
func (a *app) follow(ctx context.Context, api *base.APIClient, url string, f *backupFlags) error {
	defer api.KeepConnections(f.parallel)()
	client := f.client(api, new(base.Progress))
	failures := &failureTeller{client: client}
	folder, err := f.where.open(ctx, url)
	if err != nil {
		failures.tell(ctx, err)
		return err
	}
	if err := api.KnowAll(ctx); err != nil {
		return err
	}
	archiver := archive.Archiver{
		Folder: folder, Source: client.Source(), Every: f.follow.every, Keep: f.follow.keep, BaseEvery: f.follow.baseEvery,
		Logger: a.logger(), Fatal: wrongStart, Failed: failures.retried,
	}
	if f.users {
		archiver.Users = client.Users
	}
	err = runArchiver(ctx, &archiver, client)
	for errors.Is(err, archive.ErrFenced) && awaitImporter(ctx, api, client, archiver.Logger) {
		err = runArchiver(ctx, &archiver, client)
	}
	switch {
	case ctx.Err() != nil:
		return nil
	case errors.Is(err, &wire.Error{Code: wire.Conflict}):
		return base.Failf(base.ExitRefused, "to move to another URL, stop the archiver, and end the old archive with ringcore backup URL --end", "%w", err)
	case base.IsProblem(err, wire.NotFound):
		return base.Failf(base.ExitRefused, "upgrade all nodes, or leave out --follow", "the node is of a version that knows no archives: %w", err)
	default:
		failures.tell(ctx, err)
		return storeFailed(err)
	}
}

const (
	tellEvery = 10 * time.Second
	// refusedLimit is how long an archiver bears a refusal of its credentials. Their files are read again meanwhile; only
	// a new process gets new variables.
	refusedLimit = 2 * time.Minute
)

// failureTeller tells the cluster why its archiver stores nothing, so that status shows it.
type failureTeller struct {
	client  *backupclient.Client
	told    time.Time
	refused time.Time // since when the credentials are refused; zero if they are not
}

func (t *failureTeller) tell(ctx context.Context, err error) {
	if errors.Is(err, archive.ErrFenced) || errors.Is(err, archive.ErrConflict) || errors.Is(err, errSuperseded) { // the archive has another writer
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = t.client.ArchiverFailed(ctx, err) // the cluster may be the cause, or of an older version
	t.told = time.Now()
}

// retried implements archive.Archiver.Failed.
func (t *failureTeller) retried(ctx context.Context, err error, since time.Time) error {
	switch {
	case !errors.Is(err, &wire.Error{Code: wire.Unauthenticated}) && !errors.Is(err, &wire.Error{Code: wire.Forbidden}):
		t.refused = time.Time{}
	case t.refused.Before(since):
		t.refused = time.Now()
	case time.Since(t.refused) > refusedLimit:
		return err
	}
	if time.Since(since) > tellEvery && time.Since(t.told) > tellEvery {
		t.tell(ctx, err)
	}
	return nil
}

// awaitImporter waits a while for a new cluster to become a standby, as it probably will if it was given another's
// archive. It reports false for a primary that has records, or an archive.
func awaitImporter(ctx context.Context, api *base.APIClient, client *backupclient.Client, log *slog.Logger) bool {
	var view admin.BackupView
	empty := api.Get(ctx, "/v1/backup", nil, &view) == nil && checkEmpty(ctx, api, &view, namesOf(view.Services)) == nil
	for began, said := time.Now(), false; time.Since(began) < time.Minute && system.Sleep(ctx, 250*time.Millisecond); said = true {
		switch state, err := client.Standby(ctx); {
		case err != nil || state.Archive != nil:
			return false
		case state.Role != admin.IsPrimary:
			return true
		case !empty:
			return false
		case !said:
			log.Warn("the archive is another cluster's, and this one is empty; waiting for ringcore standby follow to make it a standby")
		}
	}
	return ctx.Err() == nil
}

// endArchive is backup --end. An archive that is lost can be named by its id.
func (a *app) endArchive(ctx context.Context, api *base.APIClient, urlOrID string, f *backupFlags) error {
	client := f.client(api, new(base.Progress))
	view, err := client.Standby(ctx)
	if err != nil {
		return err
	}
	id := urlOrID
	name := "archive " + urlOrID
	if view.Archive == nil || view.Archive.ID != id {
		folder, err := f.where.open(ctx, urlOrID)
		if err != nil {
			return err
		}
		ar, err := archive.Open(ctx, folder)
		if err != nil && view.Archive != nil {
			return base.Failf(base.ExitFailed, "if the cluster's archive is lost, name it by its id: ringcore backup "+view.Archive.ID+" --end", "%w", err)
		} else if err != nil {
			return storeFailed(err)
		}
		id = ar.ID
		name = ar.String()
	}
	if err := client.EndRounds(ctx, rounds.Cursor{Archive: id}); err != nil {
		return err
	}
	return a.Done("the cluster no longer keeps changes for "+name, map[string]string{"ended": id})
}

// wrongStart reports whether an archiver's first error may come of a wrong URL or endpoint.
func wrongStart(err error) bool {
	return backupclient.Misconfigured(err) || errors.Is(err, &wire.Error{Code: wire.Conflict}) || store.Failed(err) && !errors.Is(err, fs.ErrExist)
}
