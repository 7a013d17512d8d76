package backups

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/restore"
)

// A cluster with an unfinished restore takes only what finishes that. All else is refused here, before a record is
// read or written, with the command that does.

// askRole returns the role that a restore acts on. A dry run commits nothing, not even for that.
func (f *backupFlags) askRole(ctx context.Context, client *backupclient.Client) (admin.StandbyView, error) {
	if f.dryRun {
		return client.Standby(ctx)
	}
	return client.ConfirmedStandby(ctx)
}

// roleOf returns the cluster's role. An older node knows none, and is a primary.
func (f *backupFlags) roleOf(ctx context.Context, client *backupclient.Client) (admin.StandbyView, error) {
	state, err := f.askRole(ctx, client)
	if base.IsProblem(err, wire.NotFound) || base.IsProblem(err, wire.NotSupported) {
		return admin.StandbyView{Role: admin.IsPrimary}, nil
	}
	return state, err
}

// unfinishedImport reports whether some records of the archive have arrived under their own stamps, and not all.
func unfinishedImport(state *admin.StandbyView, ar *archive.Archive) bool {
	return state.Role == admin.IsRestoring && state.Source == ar.ID && restore.Reached(state) > 0
}

// checkRole refuses the restore of services of the backup id, unless the cluster can take that. ar is the archive
// that the backup comes from, if any.
func (f *backupFlags) checkRole(ctx context.Context, state *admin.StandbyView, id string, services []string, ar *archive.Archive) error {
	switch {
	case state.Role == admin.IsPrimary || restore.AwaitsBase(state):
		return nil
	case state.Role != admin.IsRestoring:
		return base.Failf(base.ExitRefused, "restore into the primary, or into a new cluster; ringcore standby status says more",
			"nothing was restored: this cluster is %s, and takes no writes", state.Summary())
	case state.Base == "" && state.Source == id && f.finishes(state, services):
		return nil
	}
	return f.refuseUnfinished(ctx, state, ar)
}

// finishes reports whether a restore of services brings all that the unfinished one of the same backup lacks.
func (f *backupFlags) finishes(state *admin.StandbyView, services []string) bool {
	switch {
	case f.keys.Some():
		return false
	case len(state.Services) == 0:
		return f.services == nil
	case f.merge:
		return !slices.ContainsFunc(state.Services, func(name string) bool { return !slices.Contains(services, name) })
	}
	return slices.Equal(state.Services, services)
}

func (f *backupFlags) refuseUnfinished(ctx context.Context, state *admin.StandbyView, ar *archive.Archive) error {
	return base.Failf(base.ExitRefused, "finish that first: "+f.finishingLine(ctx, state, ar)+"; or restore into a new cluster",
		"nothing was restored: another restore is unfinished here, and this one would not finish it")
}

// finishingLine returns the command that finishes the cluster's restore, as far as it can be known.
func (f *backupFlags) finishingLine(ctx context.Context, state *admin.StandbyView, ar *archive.Archive) string {
	if state.Base != "" {
		url := state.URL
		if ar != nil && ar.ID == state.Source {
			url = ar.String()
		}
		return f.lineAt(url, state.Until)
	}
	services := ""
	if len(state.Services) > 0 {
		services = " --service " + strings.Join(state.Services, ",")
	}
	if ar != nil {
		if n, ok := restore.FlattenedSegment(ar, state.Source); ok {
			if h, err := ar.Head(ctx, n); err == nil { // else the last line is all that is known
				return f.lineAt(ar.String(), h.Fixed) + services
			}
		}
	}
	return "restore the backup whose id is " + state.Source + " again, with" + services + " --merge"
}

// lineAt is the command that restores a moment of an archive; the newest if at is zero.
func (f *backupFlags) lineAt(url string, at time.Time) string {
	line := f.where.restoreLine(url)
	if !at.IsZero() {
		line += " --at " + momentText(at)
	}
	if f.acceptLoss {
		line += " --accept-loss"
	}
	if f.paused {
		line += " --paused"
	}
	return line
}

// resumed returns the plan that takes an unfinished import on to the end of plan.
func (f *backupFlags) resumed(ctx context.Context, state *admin.StandbyView, ar *archive.Archive, plan *archive.Plan) (*archive.Plan, error) {
	if plan.To.Number < restore.Reached(state) || f.services != nil {
		return nil, f.refuseUnfinished(ctx, state, ar)
	}
	return restore.Resume(ctx, ar, state, plan.To)
}
