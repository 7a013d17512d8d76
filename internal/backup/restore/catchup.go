package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

// ErrTooOld reports records below a standby's GC watermark, which its replicas would drop.
var ErrTooOld = errors.New("the standby has removed the service, and cannot take its earlier records again")

// CatchUp imports what a standby has skipped of a service, up to the segment that it has applied.
func (r *Restorer) CatchUp(ctx context.Context, a *archive.Archive, service string, applied *archive.Head) error {
	req := admin.ImportRequest{Archive: a.ID, To: applied.Number, Meta: applied.Meta, Partial: true}
	view, err := r.client.BeginImport(ctx, req)
	if err != nil {
		return err
	}
	i := lack.Index(view.Skipped, service)
	if i < 0 { // another importer has done it
		return nil
	}
	skip := view.Skipped[i]
	if !slices.Contains(view.Due, service) || max(skip.After, skip.BaseOf) > applied.Number {
		return errChanged
	}
	plan, err := skippedPlan(ctx, a, skip, applied)
	if err != nil {
		return err
	}
	past, err := readHistory(ctx, a, plan)
	if err != nil {
		return err
	}
	if err := r.importFiles(ctx, a, plan, onlySkipped(skip, past.inBase), onlySkipped(skip, past.inLog)); err != nil {
		return err
	}
	was, _ := rounds.Described(plan.From.Meta).Service(service)
	if now, _ := past.last.Service(service); now.Paused || was.Paused {
		if err := r.client.InheritPause(ctx, service, now.Paused); err != nil {
			return err
		}
	}
	req.CaughtUp = new(admin.CaughtUpService(skip))
	_, err = r.client.BeginImport(ctx, req)
	return err
}

var errChanged = errors.New("the standby has changed meanwhile")

// skippedPlan returns the files that have the skipped records.
func skippedPlan(ctx context.Context, a *archive.Archive, skip lack.Skip, to *archive.Head) (*archive.Plan, error) {
	if skip.Needs == lack.NeedsSegments {
		from, err := a.Head(ctx, skip.After)
		return &archive.Plan{From: from, To: to}, err
	}
	if skip.BaseOf == 0 {
		return nil, errChanged
	}
	h, err := a.Head(ctx, skip.BaseOf)
	if err != nil {
		return nil, err
	}
	if h.Base == nil {
		return nil, fmt.Errorf("%w: segment %d names none", archive.ErrNoBase, h.Number)
	}
	from, err := a.Head(ctx, h.Base.After)
	return &archive.Plan{Base: h.Base, From: from, To: to}, err
}

func onlySkipped(skip lack.Skip, void outdated) filter {
	return func(service string, file *archive.Segment, it *wire.Item) (bool, error) {
		if service != skip.Service || void.has(service, file) {
			return false, nil
		}
		if skip.Needs == lack.NeedsBase && !it.Deleted && it.Stamp.Time < skip.Position {
			return false, ErrTooOld
		}
		return true, nil
	}
}
