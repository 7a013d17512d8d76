package standby

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

// ErrLoss reports a promotion that would lose writes, and was not allowed to.
var ErrLoss = errors.New("not promoted")

// Promote imports the rest of the archive, takes the archive over, which fences the primary's archiver, and makes the
// cluster a primary. It logs what is lost before it acts. After an error it may be called again.
func (im *Importer) Promote(ctx context.Context, req admin.PromoteRequest) (admin.StandbyView, error) {
	var before admin.StandbyView // the last look at the standby
	for {
		view, err := im.Client.ConfirmedStandby(ctx)
		switch {
		case err != nil:
			return view, err
		case view.Role == admin.IsRestoring:
			return view, wire.Errorf(wire.Refused, "%s", view.Advice)
		case view.Role == admin.IsPrimary: // the cluster waits for its members, or refuses
			view, err = im.Client.AskPromotion(ctx, admin.PromoteRequest{})
			view.Lacks = before.Lacks
			view.Skipped = before.Skipped
			return view, err
		}
		err = im.checkSource(&view)
		if err == nil {
			err = im.towardsPromotion(ctx, &view, req.Stopped && req.AcceptLoss)
		}
		before = view
		if errors.Is(err, archive.ErrConflict) {
			im.warn("another cluster still writes the archive: " + err.Error())
		} else if err != nil && !im.promoted(ctx) { // an importer may have seen the takeover first
			return view, err
		}
	}
}

func (im *Importer) warn(text string) {
	if im.Note != nil {
		im.Note("%s", text)
	} else {
		im.Logger.Warn(text)
	}
}

// towardsPromotion imports some segments or, if none is left, appends the takeover. Importing that promotes the cluster.
func (im *Importer) towardsPromotion(ctx context.Context, view *admin.StandbyView, lossy bool) error {
	if view.Role != admin.IsStandby {
		last, err := im.passOwn(ctx, view)
		if err != nil || last.End || last.Takeover && last.Number > view.Applied.Number {
			return err
		}
		return im.takeOver(ctx, view, last, backupclient.PositionOf(last)) // the writes after last are still to be archived
	}
	last, err := im.applied(ctx, view)
	if err != nil {
		return err
	}
	next, err := im.Archive.Next(ctx, last)
	if errors.Is(err, archive.ErrNotYet) && len(view.Due) > 0 { // no loss is accepted that the archive can prevent
		failed := im.catchUp(ctx, view)
		if !neverCatchesUp(failed) {
			return failed
		}
		im.warn(failed.Error())
	}
	if errors.Is(err, archive.ErrNotYet) {
		return im.finishPromotion(ctx, view, last, lossy)
	}
	if err != nil {
		return err
	}
	if !lossy { // asked before the import, since a primary that goes on may never be caught up with
		if err := im.checkLossless(ctx, view); err != nil {
			return err
		}
	}
	return im.importFrom(ctx, last, next, true)
}

// checkLossless sets view as it will be when all of the archive is imported, and fails if a promotion would lose writes then.
func (im *Importer) checkLossless(ctx context.Context, view *admin.StandbyView) error {
	newest, err := im.Archive.Last(ctx)
	if err != nil {
		return err
	}
	view.Applied = admin.AppliedSegment(backupclient.Imported(im.Archive, 0, newest).To)
	if view.Applied.End || view.Applied.Writer == view.ClusterID { // the rest of the import may bring what is lacking, and finishPromotion asks again
		return nil
	}
	view.Lacks = slices.DeleteFunc(view.Lacks, func(l lack.Lack) bool { return lack.Index(view.Skipped, l.Service) < 0 })
	view.Lacks = append(view.Lacks, rounds.Described(newest.Meta).Lacks...)
	if loss := view.Loss(); loss != "" {
		return fmt.Errorf("%w: %s", ErrLoss, loss)
	}
	return nil
}

// finishPromotion promotes a standby that has imported the archive's last segment.
func (im *Importer) finishPromotion(ctx context.Context, view *admin.StandbyView, last *archive.Head, lossy bool) error {
	if err := im.noteRemoved(ctx, view, last); err != nil {
		return err
	}
	if loss := view.Loss(); loss != "" {
		if !lossy {
			return fmt.Errorf("%w: %s", ErrLoss, loss)
		}
		im.warn(loss)
	}
	if err := im.importUsers(ctx, last); err != nil {
		return err
	}
	if err := rounds.AwaitClock(ctx, view.Time, view.StampTime, last.StampTime()); err != nil {
		return err
	}
	ledger := lack.Ledger{Archive: rounds.Described(last.Meta).Lacks, Skipped: view.Skipped}
	if ledger.Diverges(last.Number) {
		return im.fence(ctx, view, last)
	}
	passed := max(wire.StampTime(view.Time.Add(-clockMargin)), wire.StampTime(last.StampTime().Add(-clockMargin)))
	return im.takeOver(ctx, view, last, passed)
}

// noteRemoved has the standby enter a service in its ledger that it has removed since its last import, and adds that to view.
func (im *Importer) noteRemoved(ctx context.Context, view *admin.StandbyView, last *archive.Head) error {
	own, err := im.Client.RoundsHead(ctx)
	removed := func(s rounds.Service) bool {
		_, known := own.Service(s.Name)
		return !known && !s.Unused && lack.Index(view.Skipped, s.Name) < 0
	}
	if err != nil || !view.Partial || !slices.ContainsFunc(rounds.Described(last.Meta).Services, removed) {
		return err
	}
	now, err := im.Client.BeginImport(ctx, admin.ImportRequest{Archive: im.Archive.ID, To: last.Number, Meta: last.Meta, Partial: true})
	view.Lacks = now.Lacks
	view.Skipped = now.Skipped
	return err
}

// fence locks the old primary out of the archive, and promotes the cluster without it.
func (im *Importer) fence(ctx context.Context, view *admin.StandbyView, last *archive.Head) error {
	h, err := im.Archive.Fence(ctx, last, view.ClusterID)
	if err != nil {
		return fmt.Errorf("close the archive: %w", err)
	}
	_, err = im.Client.EndImport(ctx, backupclient.Imported(im.Archive, view.Applied.Number, h))
	if err != nil && !im.promoted(ctx) {
		return err
	}
	return im.Client.EndRounds(ctx, rounds.Cursor{Archive: im.Archive.ID}) // nodes of release 6 adopt the archive at any takeover
}

// takeOver gives the archive to the cluster, whose archiver goes on with the records stamped after position.
func (im *Importer) takeOver(ctx context.Context, view *admin.StandbyView, last *archive.Head, position uint64) error {
	cursor, err := json.Marshal(rounds.Cursor{Archive: im.Archive.ID, Position: position})
	if err != nil {
		return err
	}
	meta, err := im.takenOver(ctx, last)
	if err != nil {
		return err
	}
	h, err := im.Archive.TakeOver(ctx, last, view.ClusterID, meta, cursor)
	if err != nil {
		return fmt.Errorf("take the archive over: %w", err)
	}
	_, err = im.Client.EndImport(ctx, backupclient.Imported(im.Archive, view.Applied.Number, h))
	return err
}

// Rehearse imports what the archive has now, and makes the cluster a primary of its own. It only reads the archive.
func (im *Importer) Rehearse(ctx context.Context, req admin.PromoteRequest) (admin.StandbyView, error) {
	newest, err := im.Archive.Last(ctx)
	if err != nil {
		return admin.StandbyView{}, err
	}
	for {
		view, err := im.Client.ConfirmedStandby(ctx)
		if err != nil {
			return view, err
		}
		if view.Role != admin.IsStandby { // the cluster says why not
			return im.Client.AskPromotion(ctx, req)
		}
		reached, err := im.towardsSegment(ctx, &view, newest.Number)
		if err != nil {
			return view, err
		}
		if reached {
			return im.Client.AskPromotion(ctx, req)
		}
	}
}

// towardsSegment imports some segments, unless the standby has reached the one numbered n.
func (im *Importer) towardsSegment(ctx context.Context, view *admin.StandbyView, n uint64) (reached bool, err error) {
	if err := im.checkSource(view); err != nil {
		return false, err
	}
	last, err := im.applied(ctx, view)
	if err != nil {
		return false, err
	}
	if last.Number >= n && len(view.Due) > 0 && view.Importing == 0 {
		return false, im.catchUp(ctx, view)
	}
	if last.Number >= n {
		return true, im.importUsers(ctx, last)
	}
	next, err := im.Archive.Next(ctx, last)
	if err != nil {
		return false, err
	}
	return false, im.importFrom(ctx, last, next, true)
}

// takenOver returns the description of a takeover after last. Each cluster counts generations by itself, so it has
// those of the new primary, with which its first round is compared.
func (im *Importer) takenOver(ctx context.Context, last *archive.Head) (json.RawMessage, error) {
	own, err := im.Client.RoundsHead(ctx)
	var h rounds.Head
	if err != nil || json.Unmarshal(last.Meta, &h) != nil || h.ClusterID == own.ClusterID {
		return last.Meta, err
	}
	h.ClusterID = own.ClusterID
	for i := range h.Services {
		s, known := own.Service(h.Services[i].Name)
		if !known && !h.Services[i].Unused { // the standby has removed it, so it can return only with a later generation
			s.Generation = 1
		}
		h.Services[i].Generation = s.Generation
	}
	return json.Marshal(h)
}
