package backups

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/standby"
	"github.com/ringcore/ringcore/internal/platform/system"
)

func (a *app) standbyCommand() *cobra.Command {
	return base.Group("standby", "Keep a second cluster up to date from an archive, and switch over to it",
		a.standbyFollow(), a.standbyStatus(), a.standbyWait(), a.standbyDemote(), a.standbyPromote())
}

func (a *app) standbyFollow() *cobra.Command {
	f := &backupFlags{parallel: 4}
	cmd := &cobra.Command{
		Use:   "follow URL",
		Short: "Import an archive into this cluster as it grows, until stopped or promoted",
		Long: `Make this cluster a standby of the one that runs ringcore backup URL --follow. A standby may have any number of
nodes and partitions. It answers reads, which may be stale, refuses writes, and runs no timers, messages or tasks.

The cluster must be new, or be the demoted primary of that archive. After a restart, the command resumes its import.

` + urlHelp,
		Example: "  ringcore standby follow s3://backups/shop --key-file backup.key",
	}
	cmd.RunE = a.Connected(func(ctx context.Context, api *base.APIClient, args []string) error {
		defer api.KeepConnections(f.parallel)()
		importer, err := a.importer(ctx, api, args[0], f, true)
		if err == nil {
			err = importer.Run(ctx)
		}
		if ctx.Err() != nil { // being stopped is its normal end
			return nil
		}
		return importFailed(err)
	})
	f.where.add(cmd)
	f.where.addRecipientsOfOldArchives(cmd)
	cmd.Flags().BoolVar(&f.users, "users", false, "also add, change and remove users as the primary does; its archiver needs --users too")
	return cmd
}

// archivePatience is how long an importer waits for an archiver that was started with it.
const archivePatience = 5 * time.Second

// importer opens the archive at url.
func (a *app) importer(ctx context.Context, api *base.APIClient, url string, f *backupFlags, patient bool) (*standby.Importer, error) {
	if url != "" && !otherScheme.MatchString(url) { // the cluster remembers it for a promotion, which may run elsewhere
		if err := checkDirectory(url); err != nil {
			return nil, err
		}
		if whole, err := filepath.Abs(url); err == nil {
			url = whole
		}
	}
	folder, err := f.where.open(ctx, url)
	if err != nil {
		return nil, err
	}
	if err := api.KnowAll(ctx); err != nil {
		return nil, err
	}
	opened, err := archive.Open(ctx, folder)
	for began := time.Now(); patient && errors.Is(err, fs.ErrNotExist) && time.Since(began) < archivePatience && system.Sleep(ctx, 250*time.Millisecond); {
		opened, err = archive.Open(ctx, folder)
	}
	if err != nil {
		return nil, err
	}
	return &standby.Importer{Client: f.client(api, new(base.Progress)), Archive: opened, Logger: a.logger(), Users: f.users}, nil
}

// keepStandby ends the advice to replace a standby, which may be the last good copy.
const keepStandby = ", and keep this one until that has caught up"

// importFailed gives an importer's error its exit code and its hint.
func importFailed(err error) error {
	switch _, done := errors.AsType[*base.Failure](err); {
	case errors.Is(err, backupclient.ErrNotNew): // the hint of its code is for a conditional write
		return &base.Failure{Code: base.ExitRefused, Err: err, Hint: "keep this cluster's data, which may be in no archive; start another cluster in new data directories, and follow with that"}
	case err == nil || done:
		return err
	case errors.Is(err, standby.ErrLoss):
		return &base.Failure{Code: base.ExitRefused, Err: err, Hint: "demote the primary first; if that is gone, make sure that it stays stopped and pass --stopped --accept-loss"}
	case errors.Is(err, backupclient.ErrRefused):
		return &base.Failure{Code: base.ExitRefused, Err: err}
	case errors.Is(err, archive.ErrExpired):
		return &base.Failure{Code: base.ExitFailed, Err: err, Hint: "this standby is further behind than the archiver's --keep, and cannot catch up: follow with a new cluster" + keepStandby}
	case errors.Is(err, archive.ErrDamaged):
		return &base.Failure{Code: base.ExitFailed, Err: err, Hint: "put the files back from a copy; or archive the primary to a new URL, and follow that with a new cluster" + keepStandby}
	case errors.Is(err, archive.ErrClosed):
		return &base.Failure{Code: base.ExitRefused, Err: err, Hint: "archive that cluster to a new URL, and follow that with a new cluster" + keepStandby}
	case errors.Is(err, archive.ErrStartOver):
		return &base.Failure{Code: base.ExitFailed, Err: err, Hint: "this standby cannot catch up: follow with a new cluster" + keepStandby}
	}
	return storeFailed(err)
}

func (a *app) standbyStatus() *cobra.Command {
	return base.ShowCommand(a.App, "status", "Show the cluster's role, and the lag of its archive or of its import",
		"Show whether the cluster is a primary or a standby, how far its archive or its import is behind, and what to do next.",
		"/v1/standby", func(v admin.StandbyView) error {
			var text strings.Builder
			line := func(label, format string, args ...any) {
				fmt.Fprintf(&text, "%-10s %s\n", label, fmt.Sprintf(format, args...))
			}
			line("role", "%s", v.Summary())
			if v.Archive != nil {
				line("archive", "%s, with all writes before %s", v.Archive.ID, base.LocalTime(v.Archive.Stored))
				if v.Archive.Gap != "" {
					line("gap", "%s", v.Archive.Gap)
				}
			}
			if v.Role == admin.IsStandby {
				line("follows", "%s", v.URL)
				line("has", "all writes before %s", base.LocalTime(v.Applied.Time))
			}
			for _, l := range v.Lacks {
				line("lacks", "%s", l)
			}
			if v.Advice != "" {
				line("next", "%s", a.Addressed(strings.ReplaceAll(v.Advice, "; ", "\n           ")))
			}
			_, err := fmt.Fprint(a.Out, text.String())
			return err
		})
}

func (a *app) standbyDemote() *cobra.Command {
	return &cobra.Command{
		Use:   "demote",
		Short: "Stop this primary's writes and complete its archive, for a switch-over",
		Long: `Make this primary cluster a standby. It starts no more tasks, and waits up to --task-grace for the running ones.
Then it refuses writes, and finishes its open transactions. The command returns when ringcore backup --follow has
archived the last write. You can then run ringcore standby promote at the other site without losing anything.
To undo the demotion, promote this cluster instead.`,
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, _ []string) error {
			view, err := new(backupFlags).client(api, new(base.Progress)).Demote(ctx)
			if err != nil {
				return err
			}
			said := fmt.Sprintf("demoted: the archive is complete with segment %d; now run ringcore standby promote at the other site", view.Applied.Number)
			if view.Applied.Writer != view.ClusterID {
				said = "this cluster is a standby already"
			}
			return a.Print(view, func() error {
				_, err := fmt.Fprintln(a.Out, a.Named(said))
				return err
			})
		}),
	}
}

func (a *app) standbyPromote() *cobra.Command {
	f := &backupFlags{parallel: 4}
	var req admin.PromoteRequest
	cmd := &cobra.Command{
		Use:   "promote [URL]",
		Short: "Make this standby the primary",
		Long: `Import the rest of the archive (the continuous backup), lock other clusters out of writing to it, and begin to
accept writes. URL defaults to the location from which this standby last imported.

If you have run ringcore standby demote at the primary, nothing is lost. Otherwise the command says which writes
would be lost, and proceeds only with --stopped --accept-loss. It cannot keep clients from writing to the old
primary, so stop them first.

With --rehearse, the archive is only read and the primary is not affected. This cluster becomes an independent
primary, with its timers, messages and tasks paused. It cannot resume the import, so rehearse on a second standby.`,
		Example: "  ringcore standby promote\n  ringcore standby promote --stopped --accept-loss\n  ringcore standby promote --rehearse",
	}
	cmd.RunE = a.Connected(func(ctx context.Context, api *base.APIClient, args []string) error {
		if req.Incomplete && !req.WithoutArchive {
			return base.Usagef("with the archive, the import is finished first", "--incomplete needs --without-archive")
		}
		if f.users && req.WithoutArchive {
			return base.Usagef("leave out one of them", "--users reads the archive, and does not go with --without-archive")
		}
		if req.RunCalls && !req.Rehearse {
			return base.Usagef("a real promotion runs them in any case", "--run-calls needs --rehearse")
		}
		before, err := f.client(api, new(base.Progress)).ConfirmedStandby(ctx)
		if err != nil {
			return err
		}
		view, err := a.promote(ctx, api, before, args, f, req)
		if err != nil {
			return err
		}
		if len(view.Lacks) > 0 && before.Role != admin.IsPrimary {
			a.Note("warning: this cluster lacks %s", lack.Text(view.Lacks))
		}
		said := "promoted: the cluster takes writes"
		switch {
		case before.Role == admin.IsPrimary:
			said = "nothing was changed: this cluster is a primary already"
		case view.Rehearsal && req.RunCalls:
			said = "rehearsed: the cluster takes writes, and runs its timers, messages and tasks; the archive is unchanged"
		case view.Rehearsal:
			said = "rehearsed: the cluster takes writes, and its timers, messages and tasks are paused; the archive is unchanged"
		case view.Archive != nil:
			said += "; its archiver goes on with the same archive"
		case view.Advice != "":
			said += "\n" + a.Addressed(strings.ReplaceAll(view.Advice, "; ", "\n"))
		}
		return a.Done(said, view)
	})
	f.where.add(cmd)
	f.where.addRecipientsOfOldArchives(cmd)
	cmd.Flags().BoolVar(&req.Stopped, "stopped", false, "confirm that the old primary no longer accepts writes")
	cmd.Flags().BoolVar(&req.AcceptLoss, "accept-loss", false, "lose the old primary's writes that the archive lacks")
	cmd.Flags().BoolVar(&req.WithoutArchive, "without-archive", false, "promote with what has been imported, if the archive is lost or damaged; the old primary is not locked out")
	cmd.Flags().BoolVar(&req.Rehearse, "rehearse", false, "leave the archive and the primary alone, and pause timers, messages and tasks; this cluster cannot follow again")
	cmd.Flags().BoolVar(&req.RunCalls, "run-calls", false, "with --rehearse: run timers, messages and tasks, although the primary runs them too")
	cmd.Flags().BoolVar(&f.users, "users", false, "first add, change and remove users as the archive has them")
	cmd.Flags().BoolVar(&req.Incomplete, "incomplete", false, "with --without-archive: even in the middle of an import or a restore, which may leave half a transaction")
	return cmd
}

func (a *app) promote(ctx context.Context, api *base.APIClient, view admin.StandbyView, args []string, f *backupFlags, req admin.PromoteRequest) (admin.StandbyView, error) {
	switch {
	case req.WithoutArchive || view.Role == admin.IsPrimary || view.Role == admin.IsRestoring || view.Role == admin.IsSuperseded: // the cluster decides
		if loss := view.Loss(); loss != "" && !req.Rehearse && view.Role == admin.IsStandby && req.Stopped && req.AcceptLoss {
			a.Note("%s", loss)
		}
		return f.client(api, new(base.Progress)).AskPromotion(ctx, req)
	case len(args) > 0:
		view.URL = args[0]
	case view.URL == "":
		return view, base.Usagef("pass it: ringcore standby promote URL", "the cluster does not know the URL of its archive")
	}
	importer, err := a.importer(ctx, api, view.URL, f, false)
	if err == nil {
		importer.Note = a.Note
		promote := importer.Promote
		if req.Rehearse {
			promote = importer.Rehearse
		}
		view, err = promote(ctx, req)
	}
	if err == nil && !req.Rehearse && view.Archive == nil {
		view.Advice = f.closedAdvice(ctx, importer.Archive, view.Skipped)
	}
	if errors.Is(err, standby.ErrLoss) && len(view.Skipped) > 0 {
		return view, base.Failf(base.ExitRefused, view.Advice+"; to promote it as it is, make sure that the primary stays stopped and pass --stopped --accept-loss", "%w", err)
	}
	if failure, ok := errors.AsType[*base.Failure](importFailed(err)); ok && failure.Code == base.ExitFailed && !errors.Is(err, store.ErrKey) {
		failure.Hint += "; if the archive is beyond repair, pass --without-archive"
		return view, failure
	}
	return view, importFailed(err)
}

// logger returns the log of a command that runs until it is stopped.
func (a *app) logger() *slog.Logger {
	if a.JSON() {
		return slog.New(slog.NewJSONHandler(a.Err, nil))
	}
	return slog.New(slog.NewTextHandler(a.Err, nil))
}
