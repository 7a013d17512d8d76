package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// Survey says which moments of an archive have all their files. It rests on listings and a few heads, and so does not
// show that the content of the files is undamaged.
type Survey struct {
	Spans  []Span // the oldest first
	Losses []Loss // the oldest first
	Locked bool   // some moments need another key
	files  int
}

// Span is the moments that one base can restore: from End.Base.Time to End.Fixed, but for gaps.
type Span struct {
	End      *Head
	Replaced bool // the archiver has found one of its files damaged, and has stored the next base for that reason
}

// Loss is a row of moments that cannot be restored, because a file is missing or damaged.
type Loss struct {
	From, To time.Time // zero where that is not known
	Err      error
	Newest   bool // the archive's newest state is among them
	Replaced bool // as in Span
}

func (l *Loss) String() string {
	if l.To.IsZero() {
		return l.Err.Error()
	}
	return fmt.Sprintf("the moments from %s to %s are lost: %v", timeText(l.From), timeText(l.To), l.Err)
}

// Broken returns why the newest state is lost; nil if it is not.
func (s *Survey) Broken() error {
	for _, l := range s.Losses {
		if l.Newest {
			return l.Err
		}
	}
	return nil
}

// Survey lists the whole archive.
func (a *Archive) Survey(ctx context.Context) (*Survey, error) {
	inv, err := a.inventory(ctx)
	if err != nil {
		return nil, err
	}
	x := surveyor{Archive: a, inv: inv, Survey: Survey{files: inv.files}}
	if err := a.checkEnd(ctx, inv.last); errors.Is(err, ErrDamaged) {
		x.Losses = append(x.Losses, Loss{Err: err, Newest: true})
	} else if err != nil {
		return nil, err
	}
	for n := inv.last; n >= max(inv.first, 1); {
		n, err = x.visit(ctx, n)
		if err != nil {
			return nil, err
		}
	}
	slices.Reverse(x.Spans)
	slices.Reverse(x.Losses)
	return &x.Survey, nil
}

// surveyor walks the log backwards, from one base to the one before.
type surveyor struct {
	*Archive
	Survey
	inv      *inventory
	replaced bool // the base that was visited last was stored because the one before was damaged
}

// visit notes what can be restored of the base that segment n names. It returns the segment to visit next, or 0.
func (x *surveyor) visit(ctx context.Context, n uint64) (next uint64, _ error) {
	newest := n == x.inv.last
	h, err := x.Head(ctx, n)
	switch {
	case errors.Is(err, ErrExpired):
		return 0, nil
	case errors.Is(err, store.ErrKey):
		return x.skipLocked(ctx, newest)
	case errors.Is(err, ErrDamaged):
		x.Losses = append(x.Losses, Loss{Err: err, Newest: newest, Replaced: x.replaced})
		return x.inv.before(n), nil
	case err != nil:
		return 0, err
	case h.Base == nil:
		return h.Since - 1, nil
	}
	if h.Base.After >= x.inv.first || newest { // retention takes no segment that the newest state needs
		err = x.judge(ctx, h, newest)
	}
	x.replaced = h.Base.Mends
	return h.Base.Ready - 1, err
}

// skipLocked returns the segment to visit after one that needs another key. A retired key lacks the newest segments,
// and a key that was added the oldest.
func (x *surveyor) skipLocked(ctx context.Context, newest bool) (next uint64, _ error) {
	x.Locked = true
	if !newest {
		return 0, nil
	}
	h, err := x.find(ctx, endOfTime)
	if h == nil || h.Number >= x.inv.last {
		return 0, err
	}
	return h.Number, err
}

// judge divides the moments of h's base, up to h, into a Span and a Loss.
func (x *surveyor) judge(ctx context.Context, h *Head, newest bool) error {
	end, cause := x.lastWhole(ctx, h)
	switch {
	case errors.Is(cause, store.ErrKey):
		x.Locked = true
		return nil
	case errors.Is(cause, ErrExpired) && !newest:
		return nil
	case errors.Is(cause, ErrDamaged) || errors.Is(cause, ErrExpired):
		loss := Loss{From: h.Base.Time, To: h.Fixed, Err: cause, Newest: newest, Replaced: x.replaced}
		if end != nil {
			loss.From = end.Fixed
		}
		x.Losses = append(x.Losses, loss)
	case cause != nil:
		return cause
	}
	if end != nil {
		x.Spans = append(x.Spans, Span{End: end, Replaced: x.replaced && cause == nil})
	}
	return nil
}

// lastWhole returns the last segment up to h whose state has all its files; nil if none with h's base has. Unless
// that is h, the error says why.
func (x *surveyor) lastWhole(ctx context.Context, h *Head) (*Head, error) {
	b := h.Base
	if b.After < x.inv.first {
		return nil, x.segmentFile(b.After).damaged(fs.ErrNotExist)
	}
	if _, err := x.Head(ctx, b.After); err != nil {
		return nil, err
	}
	if err := x.checkFiles(b, x.inv.bases[b.Name]); err != nil {
		return nil, err
	}
	missing := x.inv.firstMissing(b.After, h.Number)
	if missing == 0 {
		return h, nil
	}
	cause := x.segmentFile(missing).damaged(fs.ErrNotExist)
	if missing <= b.Ready {
		return nil, cause
	}
	end, err := x.Head(ctx, missing-1)
	if err != nil {
		return nil, err
	}
	return end, cause
}
