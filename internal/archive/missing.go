package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
)

// BrokenError says how far the log could be read.
type BrokenError struct {
	Last *Head // the segment before the one that failed
	Err  error
}

func (e *BrokenError) Error() string { return e.Err.Error() }

func (e *BrokenError) Unwrap() error { return e.Err }

// whyMissing returns err, the failure to read segment n, as ErrExpired if the log begins later.
func (a *Archive) whyMissing(ctx context.Context, n uint64, err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	first, failed := a.firstFrom(ctx, 1)
	if first > n {
		return fmt.Errorf("%w: %s now begins with segment %d; segment %d: %w", ErrExpired, a, first, n, fs.ErrNotExist)
	}
	return cmp.Or(failed, err)
}

// checkKept fails unless the log still has the segment h.
func (a *Archive) checkKept(ctx context.Context, h *Head) error {
	switch now, err := a.Head(ctx, h.Number); {
	case errors.Is(err, fs.ErrNotExist):
		_, lost := a.Expecting(h.Number).Last(ctx)
		return cmp.Or(lost, err)
	case err != nil:
		return err
	case now.ID != h.ID:
		return a.segmentFile(h.Number).damaged(errors.New("it was lost, and another has taken its number"))
	}
	return nil
}

// checkEnd fails if the log ends with segment last, although the caller or the name of a base knows of a later one.
func (a *Archive) checkEnd(ctx context.Context, last uint64) error {
	known := a.known
	for file, err := range a.bases().List(ctx, basePrefix(last+1)) {
		if err != nil {
			return err
		}
		known = max(known, baseBegun(file.Name))
	}
	if known <= last {
		return nil
	}
	if later, err := a.firstFrom(ctx, last+1); err != nil || later > 0 { // it has grown meanwhile
		return err
	}
	return damaged("its newest segments are missing: %s ends with segment %d, and has had segment %d", a, last, known)
}

// checkAfter returns a *BrokenError if the log lacks the changes that came right after h.
func (a *Archive) checkAfter(ctx context.Context, h *Head) error {
	later, err := a.firstFrom(ctx, h.Number+1)
	var next *Head
	switch {
	case err != nil:
		return err
	case later == 0:
		err = a.checkEnd(ctx, h.Number)
	default:
		next, err = a.Head(ctx, h.Number+1)
		if err == nil {
			err = a.checkOrder(h, next)
		}
	}
	if err != nil {
		return &BrokenError{Last: h, Err: err}
	}
	return nil
}
