package backupclient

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
	"github.com/ringcore/ringcore/internal/backup/archive"
	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	followPoll = 500 * time.Millisecond // between two looks at the cluster, while there is nothing to import

	// A follower that is further behind than this imports many segments at a time, up to the bounds below.
	behindAfter   = 3 * time.Second
	batchSegments = 1000
	batchBytes    = 32 << 20

	// clockMargin is more than the clocks of a cluster's nodes differ.
	clockMargin = 2 * time.Second
)

// Follower keeps a standby up to date with an archive. The cluster stores its progress, so it may be killed at any
// time, and several may run at once. A Follower belongs to one goroutine.
type Follower struct {
	Client  *Client
	Archive *archive.Archive
	Logger  *slog.Logger // required
	// Note, if not nil, takes the warnings of a promotion in place of Logger.
	Note func(format string, args ...any)
	// Users has the cluster's users follow those of the archive.
	Users bool

	usersIn *uint64       // the segment whose users the cluster was last given; nil before the first
	head    *archive.Head // the last that was read for applied
	named   bool          // the cluster has been told the archive's URL
	state   string        // as last logged
	failure string        // likewise; empty once a step has succeeded
}

// Run makes a new or a demoted cluster a standby, and imports each segment as it appears. It returns nil when the
// cluster has been promoted. It retries all errors but those that need an operator.
func (f *Follower) Run(ctx context.Context) error {
	standby := false // the cluster has been seen as no primary
	first := system.Backoff{First: 100 * time.Millisecond, Limit: 2 * time.Second}
	for backoff := first; ; {
		view, err := f.Client.Standby(ctx)
		if err == nil && view.Role == admin.IsPrimary && standby {
			f.followLastUsers(ctx)
			f.Logger.Info("the cluster has been promoted")
			return nil
		}
		if err == nil {
			standby = standby || view.Role != admin.IsPrimary && view.Role != admin.IsRestoring
			err = f.step(ctx, &view)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			if backoff = first; f.failure != "" {
				f.failure = ""
				f.Logger.Info("the import works again")
			}
		case Misconfigured(err) || hasCode(err, wire.Refused, wire.Unmet) || archive.Final(err) || errors.Is(err, archive.ErrStartOver):
			if !standby || !f.promoted(ctx) {
				return err
			}
		default:
			if err.Error() != f.failure {
				f.failure = err.Error()
				f.Logger.Warn("import failed; retrying", "err", err)
			}
			backoff.Sleep(ctx)
		}
	}
}

// promoted reports whether the cluster is a primary, which refuses a follower's requests.
func (f *Follower) promoted(ctx context.Context) bool {
	view, err := f.Client.Standby(ctx)
	return err == nil && view.Role == admin.IsPrimary
}

// report logs the follower's state when that changes.
func (f *Follower) report(level slog.Level, message string, args ...any) {
	if message != f.state {
		f.state = message
		f.Logger.Log(context.Background(), level, message, args...)
	}
}

// step does the next thing that the cluster needs, or waits for it.
func (f *Follower) step(ctx context.Context, view *admin.StandbyView) error {
	if err := f.checkSource(view); err != nil {
		return err
	}
	switch {
	case view.Role == admin.IsPrimary || view.Role == admin.IsRestoring:
		return f.importBase(ctx, view)
	case view.Asked:
		_, err := f.Promote(ctx, admin.PromoteRequest{Stopped: view.Lossy, AcceptLoss: view.Lossy})
		if !errors.Is(err, ErrLoss) {
			return err
		}
		f.report(slog.LevelWarn, "promotion refused", "err", err)
	case view.Role != admin.IsStandby:
		f.report(slog.LevelInfo, "waiting for the archive to get this cluster's last writes")
		if last, err := f.passOwn(ctx, view); err != nil || last.End {
			return err
		}
	default:
		f.report(slog.LevelInfo, "following", "from", f.Archive.String(), "segment", view.Applied.Number)
		return f.follow(ctx, view)
	}
	system.Sleep(ctx, followPoll)
	return nil
}

// checkSource refuses a cluster that has its records from elsewhere, and notes how much it knows of the archive.
func (f *Follower) checkSource(view *admin.StandbyView) error {
	switch {
	case view.Role == admin.IsPrimary && view.Archive != nil && view.Archive.ID == f.Archive.ID:
		return wire.Errorf(wire.Refused, "this cluster is the primary that writes %s: follow with another cluster, or run ringcore standby demote first", f.Archive)
	case view.Role == admin.IsSuperseded:
		return wire.Errorf(wire.Refused, "%s", view.Advice)
	case view.Role != admin.IsPrimary && view.Source != f.Archive.ID && !AwaitsBase(view):
		return wire.Errorf(wire.Refused, "%s is archive %s, and this cluster has the records of %s: give the URL of that, or use a new cluster", f.Archive, f.Archive.ID, view.Source)
	}
	f.Archive = AsKnown(f.Archive, view)
	return nil
}

// importBase makes a new cluster a standby. It repeats an unfinished import as that began: a later base would lack the
// deletions since the first.
func (f *Follower) importBase(ctx context.Context, view *admin.StandbyView) (err error) {
	var plan *archive.Plan
	if begun := max(view.Importing, view.Applied.Number); begun == 0 {
		plan, err = f.Archive.Plan(ctx, time.Time{})
	} else if f.head, err = f.Archive.Head(ctx, begun); err == nil {
		plan, err = Resume(ctx, f.Archive, view, f.head)
	}
	if errors.Is(err, archive.ErrNoBase) {
		return f.awaitBase(ctx, view)
	} else if err != nil {
		return err
	}
	f.report(slog.LevelInfo, "importing the base", "from", f.Archive.String(), "items", plan.Base.Records, "bytes", plan.Base.Bytes, "segment", plan.To.Number)
	return f.Client.importPlan(ctx, f.Archive, plan, true)
}

// noBase stands for the name of a base that is not complete yet.
const noBase = "awaited"

// awaitBase closes a new cluster, so that nobody takes it for a primary meanwhile, and waits for a moment.
func (f *Follower) awaitBase(ctx context.Context, view *admin.StandbyView) error {
	if view.Role == admin.IsPrimary || view.Source != f.Archive.ID {
		begin := admin.ImportRequest{Archive: f.Archive.ID, URL: f.Archive.String(), Base: noBase}
		if _, err := f.Client.changeStandby(ctx, "/v1/standby/import/begin", begin); err != nil {
			return err
		}
	}
	f.report(slog.LevelInfo, "waiting for the archive's first base", "from", f.Archive.String())
	system.Sleep(ctx, followPoll)
	return nil
}

// passOwn moves a demoted cluster past the segments that it has written itself, and returns the last of them. The
// cluster is a standby once it has seen its End, and refuses a segment of another cluster before that.
func (f *Follower) passOwn(ctx context.Context, view *admin.StandbyView) (*archive.Head, error) {
	h, err := f.Archive.Before(ctx, view.Applied.Time.Add(-clockMargin))
	if err == nil && h.Number < view.Applied.Number {
		h, err = f.Archive.Head(ctx, view.Applied.Number)
	}
	for err == nil && h.Cluster == view.ClusterID && !h.End && (!h.Takeover || h.Number == view.Applied.Number) {
		var next *archive.Head
		if next, err = f.Archive.Head(ctx, h.Number+1); errors.Is(err, fs.ErrNotExist) {
			_, err = f.Archive.Next(ctx, h) // is that the end?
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
	_, err = f.Client.changeStandby(ctx, "/v1/standby/import/end", imported(f.Archive, 0, h))
	return h, err
}

// applied returns the head of the segment that the standby has reached.
func (f *Follower) applied(ctx context.Context, view *admin.StandbyView) (_ *archive.Head, err error) {
	if f.head == nil || f.head.Number != view.Applied.Number {
		f.head, err = f.Archive.Head(ctx, view.Applied.Number)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		_, lost := f.Archive.Last(ctx)
		return nil, cmp.Or(lost, err)
	case err == nil && (f.head.Cluster != view.Applied.Writer || !f.head.Begun.Equal(view.Applied.Time)):
		return nil, fmt.Errorf("%w: segment %d of %s is not the one that this cluster has imported: that was lost, and another has taken its number",
			archive.ErrDamaged, f.head.Number, f.Archive)
	}
	return f.head, err
}

// follow waits for the next segment and imports it. It returns early if the cluster wants something else.
func (f *Follower) follow(ctx context.Context, view *admin.StandbyView) error {
	after, err := f.applied(ctx, view)
	if err == nil {
		err = f.followUsers(ctx, after)
	}
	if err != nil {
		return err
	}
	if !f.named && view.URL != f.Archive.String() { // the cluster remembers where the archive is, for a promotion
		_, err := f.Client.changeStandby(ctx, "/v1/standby/import/begin", admin.ImportRequest{Archive: f.Archive.ID, URL: f.Archive.String()})
		f.named = err == nil
		return err
	}
	waiting, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for system.Sleep(waiting, followPoll) {
			if now, err := f.Client.Standby(waiting); err == nil && (now.Role != admin.IsStandby || now.Asked) {
				stop()
			}
		}
	})
	began := time.Now()
	next, err := f.Archive.Wait(waiting, after)
	stopped := waiting.Err() != nil
	stop()
	watcher.Wait()
	switch {
	case stopped:
		return nil
	case err != nil:
		return err
	}
	return f.importFrom(ctx, after, next, view.Time.Add(time.Since(began)).Sub(next.Fixed) > behindAfter)
}

var errBatchFull = errors.New("the batch is full")

// importFrom imports the segment first, which follows after, and with more the next ones too. All are fetched and
// checked beforehand: a standby that has only a part of them cannot be promoted.
func (f *Follower) importFrom(ctx context.Context, after *archive.Head, first *archive.Segment, more bool) error {
	batch, size := []*archive.Segment{first}, first.Bytes
	if more && removedServices(after.Meta, first.Meta) == nil { // the cluster checks a removal once for each end of a batch
		limit := &archive.Head{Number: after.Number + batchSegments}
		_ = f.Archive.Each(ctx, &first.Head, limit, func(s *archive.Segment) error { // the next batch meets an error again
			if size >= batchBytes || !bytes.Equal(s.Meta, first.Meta) {
				return errBatchFull
			}
			batch, size = append(batch, s), size+s.Bytes
			return nil
		})
	}
	return f.importBatch(ctx, after, batch)
}

func (f *Follower) importBatch(ctx context.Context, after *archive.Head, batch []*archive.Segment) error {
	to := batch[len(batch)-1].Head
	begin := admin.ImportRequest{Archive: f.Archive.ID, To: to.Number, Fixed: to.StampTime(), Meta: to.Meta, Removed: removedServices(after.Meta, to.Meta)}
	if _, err := f.Client.changeStandby(ctx, "/v1/standby/import/begin", begin); err != nil {
		return err
	}
	if !bytes.Equal(after.Meta, to.Meta) {
		if err := f.Client.followPauses(ctx, after.Meta, to.Meta); err != nil {
			return err
		}
	}
	err := f.Client.importing(ctx, f.Archive, f.Client.Parallel, nil, func(add func(*archive.Segment) error) (err error) {
		for i := 0; i < len(batch) && err == nil; i++ {
			err = add(batch[i])
		}
		return err
	})
	if err != nil {
		return err
	}
	f.head = &to
	_, err = f.Client.changeStandby(ctx, "/v1/standby/import/end", imported(f.Archive, after.Number, &to))
	return err
}
