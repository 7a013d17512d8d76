package backupclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/archive"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

var (
	// ErrLoss reports a promotion that would lose writes, and was not allowed to.
	ErrLoss = errors.New("not promoted")
	// ErrRefused matches what a rule forbids.
	ErrRefused error = &wire.Error{Code: wire.Refused}
)

// Promote imports the rest of the archive, takes the archive over, which fences the primary's archiver, and makes the
// cluster a primary. It logs what is lost before it acts. After an error it may be called again.
func (f *Follower) Promote(ctx context.Context, req admin.PromoteRequest) (admin.StandbyView, error) {
	for {
		view, err := f.Client.Standby(ctx)
		switch {
		case err != nil:
			return view, err
		case view.Role == admin.IsPrimary || view.Role == admin.IsRestoring: // the cluster waits for its members, or refuses
			return f.Client.AskPromotion(ctx, admin.PromoteRequest{})
		}
		if err = f.checkSource(&view); err == nil {
			err = f.towardsPromotion(ctx, &view, req.Stopped && req.AcceptLoss)
		}
		if errors.Is(err, archive.ErrConflict) {
			f.warn("another cluster still writes the archive: " + err.Error())
		} else if err != nil && !f.promoted(ctx) { // a follower may have seen the takeover first
			return view, err
		}
	}
}

func (f *Follower) warn(text string) {
	if f.Note != nil {
		f.Note("%s", text)
	} else {
		f.Logger.Warn(text)
	}
}

// towardsPromotion imports some segments or, if none is left, appends the takeover. Importing that promotes the cluster.
func (f *Follower) towardsPromotion(ctx context.Context, view *admin.StandbyView, lossy bool) error {
	if view.Role != admin.IsStandby {
		last, err := f.passOwn(ctx, view)
		if err != nil || last.End || last.Takeover && last.Number > view.Applied.Number {
			return err
		}
		return f.takeOver(ctx, view, last, positionOf(last)) // the writes after last are still to be archived
	}
	last, err := f.applied(ctx, view)
	if err != nil {
		return err
	}
	switch next, err := f.Archive.Next(ctx, last); {
	case err == nil && !lossy: // a primary that goes on may never be caught up with
		newest, err := f.Archive.Last(ctx)
		if err != nil {
			return err
		}
		if view.Applied = admin.AppliedSegment(imported(f.Archive, 0, newest).To); view.Loss() != "" {
			return fmt.Errorf("%w: %s", ErrLoss, view.Loss())
		}
		fallthrough
	case err == nil:
		return f.importFrom(ctx, last, next, true)
	case !errors.Is(err, archive.ErrNotYet):
		return err
	}
	if loss := view.Loss(); loss != "" && !lossy {
		return fmt.Errorf("%w: %s", ErrLoss, loss)
	} else if loss != "" {
		f.warn(loss)
	}
	if err := f.followUsers(ctx, last); err != nil {
		return err
	}
	if err := rounds.AwaitClock(ctx, view.Time, view.StampTime, last.StampTime()); err != nil {
		return err
	}
	passed := max(wire.StampTime(view.Time.Add(-clockMargin)), wire.StampTime(last.StampTime().Add(-clockMargin)))
	return f.takeOver(ctx, view, last, passed)
}

// takeOver gives the archive to the cluster, whose archiver goes on with the records stamped after position.
func (f *Follower) takeOver(ctx context.Context, view *admin.StandbyView, last *archive.Head, position uint64) error {
	cursor, err := json.Marshal(rounds.Cursor{Archive: f.Archive.ID, Position: position})
	if err != nil {
		return err
	}
	meta, err := f.Client.takenOver(ctx, last)
	if err != nil {
		return err
	}
	h, err := f.Archive.TakeOver(ctx, last, view.ClusterID, meta, cursor)
	if err != nil {
		return fmt.Errorf("take the archive over: %w", err)
	}
	_, err = f.Client.changeStandby(ctx, "/v1/standby/import/end", imported(f.Archive, view.Applied.Number, h))
	return err
}

// Rehearse imports what the archive has now, and makes the cluster a primary of its own. It only reads the archive.
func (f *Follower) Rehearse(ctx context.Context, req admin.PromoteRequest) (admin.StandbyView, error) {
	newest, err := f.Archive.Last(ctx)
	if err != nil {
		return admin.StandbyView{}, err
	}
	for {
		view, err := f.Client.Standby(ctx)
		if err != nil {
			return view, err
		}
		if view.Role != admin.IsStandby { // the cluster says why not
			return f.Client.AskPromotion(ctx, req)
		}
		reached, err := f.towardsSegment(ctx, &view, newest.Number)
		if err != nil {
			return view, err
		}
		if reached {
			return f.Client.AskPromotion(ctx, req)
		}
	}
}

// towardsSegment imports some segments, unless the standby has reached the one numbered n.
func (f *Follower) towardsSegment(ctx context.Context, view *admin.StandbyView, n uint64) (reached bool, err error) {
	if err := f.checkSource(view); err != nil {
		return false, err
	}
	last, err := f.applied(ctx, view)
	if err != nil {
		return false, err
	}
	if last.Number >= n {
		return true, f.followUsers(ctx, last)
	}
	next, err := f.Archive.Next(ctx, last)
	if err != nil {
		return false, err
	}
	return false, f.importFrom(ctx, last, next, true)
}

// Demote stops the cluster's writes, and returns when its archive has all of them.
func (c *Client) Demote(ctx context.Context) (admin.StandbyView, error) {
	return c.changeStandby(ctx, "/v1/standby/demote", struct{}{})
}

// AskPromotion leaves the promotion to the cluster and its follower.
func (c *Client) AskPromotion(ctx context.Context, req admin.PromoteRequest) (admin.StandbyView, error) {
	return c.changeStandby(ctx, "/v1/standby/promote", req)
}
