package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	pollEvery = 250 * time.Millisecond // how often Wait asks for the next segment
	readAhead = 8                      // segments that Each fetches at a time

	// A listing of the log downloads up to 1,000 names, so those who wait prefer reads.
	probeEvery = 40  // polls between two looks for a gap by reads
	listEvery  = 160 // polls between two looks by a listing; longer than a Heartbeat
	longestRow = 16  // segments that lastInRow reads before it lists
)

func (a *Archive) log() store.Folder { return a.folder.At("log") }

func (a *Archive) segmentFile(n uint64) file {
	return file{folder: a.log(), name: segmentName(n), zstd: a.zstd, archive: a.ID, number: n}
}

// Head reads the head of segment n. A missing one is fs.ErrNotExist, and also ErrExpired or ErrDamaged.
func (a *Archive) Head(ctx context.Context, n uint64) (*Head, error) {
	h, rest, err := a.segmentFile(n).open(ctx)
	if err == nil {
		_ = rest.Close() // only read
	}
	return h, a.whyMissing(ctx, n, err)
}

// append stores h after last, which may be nil. A free number is not enough: last may have been lost or deleted.
func (a *Archive) append(ctx context.Context, last, h *Head, body func(io.Writer) error) error {
	if last != nil {
		if err := a.checkKept(ctx, last); err != nil {
			return err
		}
	}
	return a.segmentFile(h.Number).create(ctx, h, body)
}

// firstFrom returns the lowest number from n on that has a segment; 0 if there is none.
func (a *Archive) firstFrom(ctx context.Context, n uint64) (uint64, error) {
	for file, err := range a.log().List(ctx, segmentName(n-1)) {
		if found := segmentNumber(file.Name); err != nil || found >= n {
			return found, err
		}
	}
	return 0, nil
}

// logFolder matches the folders of segmentName.
var logFolder = regexp.MustCompile(`^\d{9}$`)

// lastFrom returns the highest number that has a segment, or known if none is higher. A week has too many segments
// to list them, so it lists only the last folder that has one.
func (a *Archive) lastFrom(ctx context.Context, known uint64) (uint64, error) {
	folders, err := a.log().Subfolders(ctx)
	if err != nil {
		return 0, err
	}
	knownFolder, knownFile := path.Split(segmentName(known))
	for _, folder := range slices.Backward(folders) {
		if !logFolder.MatchString(folder) || folder+"/" < knownFolder {
			continue
		}
		last := known
		for file, err := range a.log().At(folder).List(ctx, knownFile) {
			n := segmentNumber(folder + "/" + file.Name)
			if err != nil && n == 0 { // a segment whose link is broken fails when it is read
				return 0, err
			}
			last = max(last, n)
		}
		if last > known {
			return last, nil
		}
	}
	return known, nil
}

// lastInRow is a cheap lastFrom for those who ask often. It reads the segments after known, and so stops at a gap.
func (a *Archive) lastInRow(ctx context.Context, known uint64) (uint64, error) {
	for n := known; n < known+longestRow; n++ {
		if a.lacks(ctx, n+1) {
			return n, nil
		}
	}
	return a.lastFrom(ctx, known)
}

// lacks reports whether the store answers that there is no segment n.
func (a *Archive) lacks(ctx context.Context, n uint64) bool {
	r, err := a.log().Open(ctx, segmentName(n))
	if err == nil {
		_ = r.Close() // only read
	}
	return errors.Is(err, fs.ErrNotExist)
}

// Last returns the head of the newest segment, or ErrNotYet.
func (a *Archive) Last(ctx context.Context) (*Head, error) {
	n, err := a.lastFrom(ctx, 0)
	if err == nil {
		err = a.checkEnd(ctx, n)
	}
	if err != nil {
		return nil, err
	}
	if n == 0 {
		return nil, fmt.Errorf("%s is empty: %w", a, ErrNotYet)
	}
	return a.Head(ctx, n)
}

// Next returns the segment that follows after, or ErrNotYet. It fails with ErrStartOver if changes are missing
// between the two.
func (a *Archive) Next(ctx context.Context, after *Head) (*Segment, error) {
	s, err := a.next(ctx, after)
	if !errors.Is(err, fs.ErrNotExist) {
		return s, err
	}
	switch later, err := a.firstFrom(ctx, after.Number+1); {
	case err != nil:
		return nil, err
	case later == 0:
		return nil, cmp.Or(a.checkKept(ctx, after), a.checkEnd(ctx, after.Number), ErrNotYet)
	}
	s, err = a.next(ctx, after) // it has arrived meanwhile, or it is missing
	return s, a.whyMissing(ctx, after.Number+1, err)
}

func (a *Archive) next(ctx context.Context, after *Head) (*Segment, error) {
	s, err := a.segmentFile(after.Number + 1).fetch(ctx)
	if err == nil {
		err = a.checkOrder(after, &s.Head)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (a *Archive) checkOrder(before, h *Head) error {
	switch {
	case h.Previous != before.ID:
		return a.segmentFile(h.Number).damaged(fmt.Errorf("it follows another segment %d than this archive's", before.Number))
	case h.Start:
		return fmt.Errorf("%w at segment %d: changes after %s are missing from its log", ErrStartOver, h.Number, before.Begun.Format(time.RFC3339))
	}
	return nil
}

// Wait is Next, but it waits for the segment.
func (a *Archive) Wait(ctx context.Context, after *Head) (*Segment, error) {
	for polls := 1; ; polls++ {
		s, err := a.next(ctx, after)
		if errors.Is(err, fs.ErrNotExist) {
			err = ErrNotYet
			if polls%listEvery == 0 || polls%probeEvery == 0 && a.looksBroken(ctx, after) {
				s, err = a.Next(ctx, after)
			}
		}
		if !errors.Is(err, ErrNotYet) {
			return s, err
		}
		if !system.Sleep(ctx, pollEvery) {
			return nil, ctx.Err()
		}
	}
}

// looksBroken reports whether reads suggest that the segment after h is missing for good.
func (a *Archive) looksBroken(ctx context.Context, h *Head) bool {
	return !a.lacks(ctx, h.Number+2) || a.checkKept(ctx, h) != nil || a.checkEnd(ctx, h.Number) != nil
}

// Each calls do, in order, with the segments that follow after, up to and including to. It fetches ahead.
func (a *Archive) Each(ctx context.Context, after, to *Head, do func(*Segment) error) error {
	type result struct {
		segment *Segment
		err     error
	}
	var fetchers sync.WaitGroup
	defer fetchers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var ahead []chan result
	for next := after.Number + 1; after.Number < to.Number; {
		for ; len(ahead) < readAhead && next <= to.Number; next++ {
			n := next
			done := make(chan result, 1)
			ahead = append(ahead, done)
			fetchers.Go(func() {
				s, err := a.segmentFile(n).fetch(ctx)
				done <- result{s, err}
			})
		}
		r := <-ahead[0]
		if r.err == nil {
			r.err = a.checkOrder(after, &r.segment.Head)
		}
		if r.err == nil {
			r.err = do(r.segment)
		}
		if r.err != nil {
			return a.whyMissing(ctx, after.Number+1, r.err)
		}
		after = &r.segment.Head
		ahead = ahead[1:]
	}
	return nil
}

// findAmong is find in the segments from first to last, which are of one era. It passes over those that are damaged,
// or need another key.
func (a *Archive) findAmong(ctx context.Context, t time.Time, first, last uint64) (*Head, error) {
	var best *Head
	for low, high := first, last+1; low < high; { // the answer is best, or lies in [low, high)
		middle := low + (high-low)/2
		switch h, err := a.firstReadable(ctx, middle, high); {
		case errors.Is(err, store.ErrKey) && a.liesAfterLocked(ctx, t, last, best):
			low = middle + 1
		case errors.Is(err, store.ErrKey):
			high = middle
		case err != nil:
			return nil, err
		case h == nil || h.Fixed.After(t):
			high = middle
		default:
			best = h
			low = h.Number + 1
		}
	}
	return best, nil
}

// Before returns the newest segment that holds nothing written after t, or else the oldest.
func (a *Archive) Before(ctx context.Context, t time.Time) (*Head, error) {
	if h, err := a.find(ctx, t); h != nil || err != nil {
		return h, err
	}
	first, err := a.firstFrom(ctx, 1)
	if err != nil {
		return nil, err
	}
	return a.Head(ctx, max(first, 1))
}

// firstReadable returns the first undamaged head whose number lies in [n, limit); nil if there is none.
func (a *Archive) firstReadable(ctx context.Context, n, limit uint64) (*Head, error) {
	for n > 0 && n < limit {
		h, err := a.Head(ctx, n)
		if !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrExpired) {
			return h, err
		}
		if n, err = a.firstFrom(ctx, n+1); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
