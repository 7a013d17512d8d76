package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/vnodes/backup"
)

// fromArchive is restore, for a URL that holds an archive. The zero time stands for its newest state.
func (a *app) fromArchive(ctx context.Context, ar *archive.Archive, at time.Time, f *backupFlags) (err error) {
	switch {
	case f.list:
		err = a.listAround(ctx, ar, at)
	case f.verify:
		err = a.verifyArchive(ctx, ar, at, &f.where)
	default:
		err = a.restoreArchive(ctx, ar, at, f)
	}
	if _, explained := errors.AsType[*base.Failure](err); explained {
		return err
	}
	line := f.where.restoreLine(ar.String())
	if broken, ok := errors.AsType[*archive.BrokenError](err); ok && !store.Failed(err) {
		hint := "go back to the moment before it: " + line + " --at " + momentText(broken.Last.Fixed)
		if errors.Is(err, archive.ErrDamaged) {
			hint = "put the file back from a copy, or " + hint
		}
		return base.Failf(base.ExitFailed, "nothing was restored; "+hint, "%w", err)
	}
	if errors.Is(err, archive.ErrNoBase) || errors.Is(err, archive.ErrExpired) {
		return base.Failf(base.ExitFailed, "see what can be restored: "+line+" --list", "%w", err)
	}
	return err
}

// verifyPlan reads all files of a plan.
func (a *app) verifyPlan(ctx context.Context, ar *archive.Archive, plan *archive.Plan) (Done, error) {
	p := a.NewProgress("verify", plan.Steps())
	defer p.End()
	err := ar.Verify(ctx, plan, countIn(p))
	done := doneOfPlan(ar, plan)
	done.note(p)
	return done, err
}

func doneOfPlan(ar *archive.Archive, plan *archive.Plan) Done {
	lacks := lacksAt(plan.To)
	return Done{Dir: ar.String(), ID: ar.ID, Begun: plan.To.Begun, Segment: plan.To.Number, Whole: len(lacks) == 0, Lacks: lacks}
}

// restoreArchive puts the state at a moment into the cluster.
func (a *app) restoreArchive(ctx context.Context, ar *archive.Archive, at time.Time, f *backupFlags) error {
	api, err := a.API()
	if err != nil {
		return err
	}
	defer api.KeepConnections(f.parallel)()
	var view admin.BackupView
	if err := api.Get(ctx, "/v1/backup", nil, &view); err != nil { // before the long verification
		return err
	}
	state, err := f.askRole(ctx, f.client(api, new(base.Progress)))
	if err != nil {
		return err
	}
	plan, err := a.planAt(ctx, backupclient.AsKnown(ar, &state), at, &f.where)
	if err != nil {
		return err
	}
	if err := a.checkLacks(f, ar.String(), lacksAt(plan.To), f.lastComplete(ctx, ar, plan.To)); err != nil {
		return err
	}
	if err := a.noteOmissions(ctx, ar, plan, f); err != nil {
		return err
	}
	services, err := f.checkServices(plan.To, &view)
	if err != nil {
		return err
	}
	inPlace := f.merge || f.services != nil || state.Role == admin.IsRestoring && state.Base == ""
	if unfinishedImport(&state, ar) {
		inPlace = false // the cluster was new, so there is nothing to merge with
		plan, err = f.resumed(ctx, &state, ar, plan)
	} else {
		err = f.checkRole(ctx, &state, restore.FlattenedID(ar, plan.To.Number), services, ar)
	}
	if err != nil {
		return err
	}
	if err := checkLosses(ctx, api, services); err != nil && !f.keys.Some() {
		return err
	}
	users, err := ar.Users(ctx, plan.To)
	if err != nil {
		return err
	}
	if err := f.checkUsers(users); err != nil {
		return err
	}
	if _, err := a.verifyPlan(ctx, ar, plan); err != nil {
		return err
	}
	if inPlace {
		return a.restoreInPlace(ctx, api, ar, plan, users, f)
	}
	if err := f.checkRoom(ctx, api, &state, &view, namesOf(view.Services)); err != nil {
		return err
	}
	forecasts, err := restore.ForecastArchive(ctx, ar, plan, view.Time)
	if err != nil {
		return err
	}
	if err := a.announce(ctx, api, f, ar.String(), plan.To.Fixed, forecasts); err != nil || f.dryRun {
		return err
	}
	p := a.NewProgress("restore", plan.Steps())
	client := f.client(api, p)
	err = f.restorer(client).Archive(ctx, ar, plan)
	p.End()
	if errors.Is(err, backupclient.ErrNotNew) {
		return a.restoreInPlace(ctx, api, ar, plan, users, f)
	}
	if err != nil {
		again := "when all nodes are up, run " + f.lineAt(ar.String(), plan.To.Fixed)
		if errors.Is(err, backupclient.ErrRefused) { // the same command would be refused again
			return unfinished("the archive was not restored whole", err, "see ringcore standby status")
		}
		return unfinished("the archive was not restored whole", err, afterLosses(ctx, api, services, again))
	}
	if f.users {
		if err := client.RestoreUsers(ctx, users, a.Note); err != nil {
			return err
		}
	}
	done := doneOfPlan(ar, plan)
	done.note(p)
	return a.Done("restored the state of "+momentText(plan.To.Fixed)+": "+done.String(), done)
}

// checkServices returns the chosen services of a segment, unless the cluster cannot take them.
func (f *backupFlags) checkServices(h *archive.Head, view *admin.BackupView) ([]string, error) {
	var source rounds.Head
	if err := json.Unmarshal(h.Meta, &source); err != nil {
		return nil, fmt.Errorf("%w: the description of segment %d: %w", archive.ErrDamaged, h.Number, err)
	}
	var set backup.Set
	for _, s := range source.Services {
		if !s.Unused {
			set.Services = append(set.Services, backup.Service{Name: s.Name})
		}
	}
	return f.restored(&set, view)
}

// restoreInPlace restores a plan as a backup, whose records get new stamps. Only so do they win over the newer records
// and tombstones of a cluster that has been used.
func (a *app) restoreInPlace(ctx context.Context, api *base.APIClient, ar *archive.Archive, plan *archive.Plan, users json.RawMessage, f *backupFlags) error {
	spool := &store.Spool{Memory: store.SpoolMemory}
	defer spool.Close()
	a.Note("reading the state of %s", momentText(plan.To.Fixed))
	chain, err := f.restorer(f.client(api, new(base.Progress))).Flatten(ctx, ar, plan, store.Folder{Store: spool}, f.services...)
	if err != nil {
		return unfinished("nothing was restored", err, "it needs a healthy cluster, and room for all records twice in the directory that TMPDIR names")
	}
	set := chain.Newest()
	set.Dir = ar.String()
	set.Users = users
	set.Whole = true
	set.Lacks = f.lacks
	set.Ended = plan.To.Fixed
	return a.restore(ctx, chain, ar, f)
}
