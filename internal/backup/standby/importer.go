package standby

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	pollEvery = 500 * time.Millisecond // between two looks at the cluster, while there is nothing to import

	// An importer that is further behind than this imports many segments at a time, up to the bounds below.
	behindAfter   = 3 * time.Second
	batchSegments = 1000
	batchBytes    = 32 << 20

	// clockMargin is more than the clocks of a cluster's nodes differ.
	clockMargin = 2 * time.Second
)

// Importer keeps a standby up to date with an archive. The cluster stores its progress, so it may be killed at any
// time, and several may run at once. An Importer belongs to one goroutine.
type Importer struct {
	Client  *backupclient.Client
	Archive *archive.Archive
	Logger  *slog.Logger // required
	// Note, if not nil, takes the warnings of a promotion in place of Logger.
	Note func(format string, args ...any)
	// Users has the cluster's users follow those of the archive.
	Users bool

	usersIn *uint64       // the segment whose users the cluster was last given; nil before the first
	head    *archive.Head // the last that was read for applied
	role    string        // as last confirmed; empty if the importer may have changed it since
	named   bool          // the cluster has been told the archive's URL
	state   string        // as last logged
	failure string        // as last logged; empty once a step has succeeded

	partial         bool      // see admin.StandbyView
	lacks           string    // as last logged
	catchUpAt       time.Time // not before
	catchUpFailures int       // in a row
}

// Run makes a new or a demoted cluster a standby, and imports each segment as it appears. It returns nil when the
// cluster has been promoted. It retries all errors but those that need an operator.
func (im *Importer) Run(ctx context.Context) error {
	standby := false // the cluster has been seen as no primary
	first := system.Backoff{First: 100 * time.Millisecond, Limit: 2 * time.Second}
	for backoff := first; ; {
		view, err := im.poll(ctx)
		if err == nil && view.Role == admin.IsPrimary && standby {
			im.importLastUsers(ctx)
			im.Logger.Info("the cluster has been promoted")
			return nil
		}
		if err == nil {
			standby = standby || view.Role != admin.IsPrimary && view.Role != admin.IsRestoring
			err = im.step(ctx, &view)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			backoff = first
			if im.failure != "" {
				im.failure = ""
				im.Logger.Info("the import works again")
			}
		case backupclient.Misconfigured(err) || backupclient.HasCode(err, wire.Refused, wire.Unmet) || archive.Final(err) || errors.Is(err, archive.ErrStartOver):
			if !standby || !im.promoted(ctx) {
				return err
			}
		default:
			if err.Error() != im.failure {
				im.failure = err.Error()
				im.Logger.Warn("import failed; retrying", "err", err)
			}
			backoff.Sleep(ctx)
		}
	}
}

// poll returns the cluster's role and progress. A stale progress only repeats an import. A stale role could end the
// importer, so each change of it is confirmed.
func (im *Importer) poll(ctx context.Context) (admin.StandbyView, error) {
	view, err := im.Client.Standby(ctx)
	if err != nil || view.Role == im.role {
		return view, err
	}
	view, err = im.Client.ConfirmedStandby(ctx)
	im.role = view.Role
	return view, err
}

// promoted reports whether the cluster is a primary, which refuses an importer's requests.
func (im *Importer) promoted(ctx context.Context) bool {
	view, err := im.Client.ConfirmedStandby(ctx)
	return err == nil && view.Role == admin.IsPrimary
}

// report logs the importer's state when that changes.
func (im *Importer) report(level slog.Level, message string, args ...any) {
	if message != im.state {
		im.state = message
		im.Logger.Log(context.Background(), level, message, args...)
	}
}

// step does the next thing that the cluster needs, or waits for it.
func (im *Importer) step(ctx context.Context, view *admin.StandbyView) error {
	if err := im.checkSource(view); err != nil {
		return err
	}
	switch {
	case view.Role == admin.IsPrimary || view.Role == admin.IsRestoring:
		return im.importBase(ctx, view)
	case view.Asked:
		_, err := im.Promote(ctx, admin.PromoteRequest{Stopped: view.Lossy, AcceptLoss: view.Lossy})
		if !errors.Is(err, ErrLoss) {
			return err
		}
		im.report(slog.LevelWarn, "promotion refused", "err", err)
	case view.Role != admin.IsStandby:
		im.report(slog.LevelInfo, "waiting for the archive to get this cluster's last writes")
		if last, err := im.passOwn(ctx, view); err != nil || last.End {
			return err
		}
	case im.catchUpDue(view):
		im.tryCatchUp(ctx, view)
		return nil
	default:
		im.reportLacks(view)
		im.report(slog.LevelInfo, "following", "from", im.Archive.String(), "segment", view.Applied.Number)
		return im.importNext(ctx, view)
	}
	system.Sleep(ctx, pollEvery)
	return nil
}

// checkSource refuses a cluster that has its records from elsewhere, and notes how much it knows of the archive.
func (im *Importer) checkSource(view *admin.StandbyView) error {
	switch {
	case view.Role == admin.IsPrimary && view.Archive != nil && view.Archive.ID == im.Archive.ID:
		return wire.Errorf(wire.Refused, "this cluster is the primary that writes %s: follow with another cluster, or run ringcore standby demote first", im.Archive)
	case view.Role == admin.IsSuperseded:
		return wire.Errorf(wire.Refused, "%s", view.Advice)
	case view.Role != admin.IsPrimary && view.Source != im.Archive.ID && !restore.AwaitsBase(view):
		return wire.Errorf(wire.Refused, "%s is archive %s, and this cluster has the records of %s: give the URL of that, or follow with a new cluster and keep this one until that has caught up", im.Archive, im.Archive.ID, view.Source)
	}
	im.partial = view.Partial
	im.Archive = backupclient.AsKnown(im.Archive, view)
	return nil
}

// basePlan returns what a new standby imports first. It repeats an unfinished import as that began: a later base would
// lack the deletions since the first.
func (im *Importer) basePlan(ctx context.Context, view *admin.StandbyView) (_ *archive.Plan, err error) {
	begun := restore.Reached(view)
	if begun == 0 {
		return im.Archive.Plan(ctx, time.Time{})
	}
	if im.head, err = im.Archive.Head(ctx, begun); err != nil {
		return nil, err
	}
	return restore.Resume(ctx, im.Archive, view, im.head)
}

// importBase makes a new cluster a standby.
func (im *Importer) importBase(ctx context.Context, view *admin.StandbyView) error {
	plan, err := im.basePlan(ctx, view)
	if errors.Is(err, archive.ErrNoBase) {
		return im.awaitBase(ctx, view)
	}
	if err != nil {
		return err
	}
	im.role = ""
	im.report(slog.LevelInfo, "importing the base", "from", im.Archive.String(), "items", plan.Base.Records, "bytes", plan.Base.Bytes, "segment", plan.To.Number)
	return restore.Into(im.Client).ImportPlan(ctx, im.Archive, plan, true)
}

// noBase stands for the name of a base that is not complete yet.
const noBase = "awaited"

// awaitBase closes a new cluster, so that nobody takes it for a primary meanwhile, and waits for a moment.
func (im *Importer) awaitBase(ctx context.Context, view *admin.StandbyView) error {
	if view.Role == admin.IsPrimary || view.Source != im.Archive.ID {
		im.role = ""
		begin := admin.ImportRequest{Archive: im.Archive.ID, URL: im.Archive.String(), Base: noBase}
		if _, err := im.Client.BeginImport(ctx, begin); err != nil {
			return err
		}
	}
	im.report(slog.LevelInfo, "waiting for the archive's first base", "from", im.Archive.String())
	system.Sleep(ctx, pollEvery)
	return nil
}

// passOwn moves a demoted cluster past the segments that it has written itself, and returns the last of them. The
// cluster is a standby once it has seen its End, and refuses a segment of another cluster before that.
func (im *Importer) passOwn(ctx context.Context, view *admin.StandbyView) (*archive.Head, error) {
	h, err := im.Archive.Before(ctx, view.Applied.Time.Add(-clockMargin))
	if err == nil && h.Number < view.Applied.Number {
		h, err = im.Archive.Head(ctx, view.Applied.Number)
	}
	for err == nil && h.Cluster == view.ClusterID && !h.End && (!h.Takeover || h.Number == view.Applied.Number) {
		var next *archive.Head
		next, err = im.Archive.Head(ctx, h.Number+1)
		if errors.Is(err, fs.ErrNotExist) {
			_, err = im.Archive.Next(ctx, h) // tells a segment that is not written yet from one that is lost
			if errors.Is(err, archive.ErrNotYet) {
				err = nil
			}
			return h, err
		}
		h = next
	}
	if err != nil {
		return nil, err
	}
	im.role = ""
	_, err = im.Client.EndImport(ctx, backupclient.Imported(im.Archive, 0, h))
	return h, err
}

// applied returns the head of the segment that the standby has reached.
func (im *Importer) applied(ctx context.Context, view *admin.StandbyView) (_ *archive.Head, err error) {
	if im.head == nil || im.head.Number != view.Applied.Number {
		im.head, err = im.Archive.Head(ctx, view.Applied.Number)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		_, lost := im.Archive.Last(ctx)
		return nil, cmp.Or(lost, err)
	case err == nil && (im.head.Cluster != view.Applied.Writer || !im.head.Begun.Equal(view.Applied.Time)):
		return nil, fmt.Errorf("%w: segment %d of %s is not the one that this cluster has imported: that was lost, and another has taken its number",
			archive.ErrDamaged, im.head.Number, im.Archive)
	}
	return im.head, err
}

// importNext waits for the next segment and imports it. It returns early if the cluster wants something else.
func (im *Importer) importNext(ctx context.Context, view *admin.StandbyView) error {
	after, err := im.applied(ctx, view)
	if err == nil {
		err = im.importUsers(ctx, after)
	}
	if err != nil {
		return err
	}
	if !im.named && view.URL != im.Archive.String() { // the cluster remembers where the archive is, for a promotion
		_, err := im.Client.BeginImport(ctx, admin.ImportRequest{Archive: im.Archive.ID, URL: im.Archive.String()})
		im.named = err == nil
		return err
	}
	if after.Closed {
		if _, err := im.Archive.Next(ctx, after); errors.Is(err, archive.ErrNotYet) { // else another standby has taken it over since
			return im.Archive.CheckOpen(after)
		}
	}
	waiting, stop := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for system.Sleep(waiting, pollEvery) {
			if now, err := im.Client.Standby(waiting); err == nil && (now.Role != admin.IsStandby || now.Asked || now.Partial != im.partial || im.catchUpDue(&now)) {
				stop()
			}
		}
	})
	began := time.Now()
	next, err := im.Archive.Wait(waiting, after)
	stopped := waiting.Err() != nil
	stop()
	polling.Wait()
	switch {
	case stopped:
		return nil
	case err != nil:
		return err
	}
	return im.importFrom(ctx, after, next, view.Time.Add(time.Since(began)).Sub(next.Fixed) > behindAfter)
}

var errBatchFull = errors.New("the batch is full")

// importFrom imports the segment first, which follows after, and with more the next ones too. All are fetched and
// checked beforehand: a standby that has only a part of them cannot be promoted.
func (im *Importer) importFrom(ctx context.Context, after *archive.Head, first *archive.Segment, more bool) error {
	batch := []*archive.Segment{first}
	size := first.Bytes
	switch {
	case !im.partial && lacksService(&first.Head):
		rest, err := im.untilComplete(ctx, after, first)
		if err != nil {
			return err
		}
		batch = append(batch, rest...)
	case more && restore.RemovedServices(after.Meta, first.Meta) == nil: // the cluster checks a removal once for each end of a batch
		limit := &archive.Head{Number: after.Number + batchSegments}
		_ = im.Archive.Each(ctx, &first.Head, limit, func(s *archive.Segment) error { // the next batch meets an error again
			if size >= batchBytes || !bytes.Equal(s.Meta, first.Meta) {
				return errBatchFull
			}
			batch = append(batch, s)
			size += s.Bytes
			return nil
		})
	}
	restorer := restore.Into(im.Client)
	restorer.Partial = im.partial
	if err := restorer.ImportSegments(ctx, im.Archive, after, batch); err != nil {
		return err
	}
	im.head = new(batch[len(batch)-1].Head)
	return nil
}
