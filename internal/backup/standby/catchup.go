package standby

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// catchUp imports the skipped records of the services that the standby can take by now.
func (im *Importer) catchUp(ctx context.Context, view *admin.StandbyView) (failed error) {
	applied, err := im.applied(ctx, view)
	if err != nil {
		return err
	}
	for _, service := range view.Due {
		im.Logger.Info("catching up with a service", "service", service)
		err := restore.Into(im.Client).CatchUp(ctx, im.Archive, service, applied)
		if neverCatchesUp(err) {
			err = fmt.Errorf("%w: follow with a new cluster, and keep this one until that has caught up", err)
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("catch up with service %s: %w", service, err))
		}
	}
	return failed
}

// neverCatchesUp reports whether catchUp would fail again.
func neverCatchesUp(err error) bool {
	return errors.Is(err, archive.ErrExpired) || errors.Is(err, archive.ErrDamaged) || errors.Is(err, restore.ErrTooOld)
}

// catchUpDue reports whether to catch up before the next segment.
func (im *Importer) catchUpDue(view *admin.StandbyView) bool {
	return len(view.Due) > 0 && view.Importing == 0 && !time.Now().Before(im.catchUpAt)
}

// tryCatchUp is catchUp, whose failure does not stop the import of the other services.
func (im *Importer) tryCatchUp(ctx context.Context, view *admin.StandbyView) {
	err := im.catchUp(ctx, view)
	if err == nil {
		im.catchUpFailures = 0
		return
	}
	im.Logger.Warn("a service has not caught up; retrying", "err", err)
	im.catchUpAt = time.Now().Add(system.Backoff{First: time.Second, Limit: 10 * time.Minute}.Delay(im.catchUpFailures))
	im.catchUpFailures++
}

func lacksService(h *archive.Head) bool { return len(rounds.Described(h.Meta).Lacks) > 0 }

// untilComplete returns the segments after first, up to one that lacks no service. A standby that cannot go on without a
// service imports them together. If they do not fit into a batch it returns none, and the cluster refuses first with its
// advice.
func (im *Importer) untilComplete(ctx context.Context, after *archive.Head, first *archive.Segment) (rest []*archive.Segment, err error) {
	newest, err := im.Archive.Last(ctx)
	if err != nil {
		return nil, err
	}
	if lacksService(newest) {
		return nil, fmt.Errorf("the archive lacks %s: wait until it has caught up, or upgrade this cluster's nodes and start them without a --hold of metadata",
			lack.Text(rounds.Described(newest.Meta).Lacks))
	}
	size := first.Bytes
	for last := &first.Head; lacksService(last); {
		if size >= batchBytes || len(rest) >= batchSegments {
			return nil, nil
		}
		next, err := im.Archive.Next(ctx, last)
		if err != nil {
			return nil, err
		}
		rest = append(rest, next)
		size += next.Bytes
		last = &next.Head
	}
	if restore.RemovedServices(after.Meta, rest[len(rest)-1].Meta) != nil { // the batch may have void records
		return nil, nil
	}
	return rest, nil
}

// reportLacks logs what the standby lacks when that changes.
func (im *Importer) reportLacks(view *admin.StandbyView) {
	text := lack.Text(view.Lacks)
	if text != im.lacks && text != "" {
		im.Logger.Warn("the standby goes on without a service", "lacks", text)
	}
	im.lacks = text
}
