package archive

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// prune deletes what no moment from oldest on needs. The oldest segments go first and the bases last, so that after
// a kill a moment can be restored exactly if the first segment that it needs exists.
func (a *Archive) prune(ctx context.Context, oldest time.Time) error {
	h, err := a.find(ctx, oldest)
	if err != nil || h == nil || h.Base == nil {
		return err
	}
	if err := deleteRange(ctx, a.log(), "", segmentName(h.Base.After)); err != nil {
		return err
	}
	return deleteRange(ctx, a.bases(), "", basePrefix(h.Base.After))
}

// dropUnfinished deletes the bases that were begun before segment last and that no head names. The caller has
// written last, which fences their writers.
func (a *Archive) dropUnfinished(ctx context.Context, last *Head) error {
	from := last.Since
	if last.Base != nil {
		from = last.Base.After + 1
	}
	return deleteRange(ctx, a.bases(), basePrefix(from), basePrefix(last.Number))
}

// deleteRange deletes the files whose names sort between after and before.
func deleteRange(ctx context.Context, f store.Folder, after, before string) error {
	for file, err := range f.List(ctx, after) {
		if err != nil || file.Name >= before {
			return err
		}
		if err := f.Delete(ctx, file.Name); err != nil {
			return err
		}
	}
	return nil
}
