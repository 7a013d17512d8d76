package archive

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// What an audit may cost. It lists the newest base each time, and all files when a pause that grows with their number
// is over: a store bills each request and each byte.
const (
	surveyPause  = 10 * time.Millisecond // for each file
	scrubBytes   = 2 << 20               // that one audit reads back, on average
	scrubRepause = time.Hour             // after all files of the newest state have been read back
)

// auditor checks that the files which a restore needs are still there, and undamaged. It belongs to the archiver's job
// while that is an audit, and otherwise to the archiver.
type auditor struct {
	surveyed time.Time // when the last survey began; zero if one is due
	files    int       // that it has listed
	lost     string    // the newest earlier moments that the last survey found lost

	base    string    // the name of the base whose files the scrub reads
	step    int       // so many of them are read
	credit  int64     // bytes that it may read; negative after a large file
	scrubAt time.Time // not before
}

// audit returns an ErrDamaged or ErrExpired if the state at last, which has a base, cannot be restored.
func (u *auditor) audit(ctx context.Context, a *Archive, last *Head, e effort) error {
	if last.Base.Name != u.base {
		*u = auditor{lost: u.lost, base: last.Base.Name}
	}
	check := u.checkBase
	if time.Since(u.surveyed) >= max(e.surveyEvery, time.Duration(u.files)*surveyPause) {
		check = u.survey
	}
	if err := check(ctx, a, last); err != nil {
		u.surveyed = time.Time{}
		return err
	}
	return u.scrub(ctx, a, last, e.scrubFiles)
}

func (u *auditor) checkBase(ctx context.Context, a *Archive, last *Head) error {
	bases, err := a.listBases(ctx, last.Base.Name)
	if err != nil {
		return err
	}
	return a.checkFiles(last.Base, bases[last.Base.Name])
}

func (u *auditor) survey(ctx context.Context, a *Archive, _ *Head) error {
	began := time.Now()
	s, err := a.Survey(ctx)
	if err != nil {
		return err
	}
	u.surveyed = began
	u.files = s.files
	u.lost = ""
	for _, span := range s.Spans {
		if span.Replaced {
			u.lost = "a file of the moments up to " + timeText(span.End.Fixed) + " was found damaged"
		}
	}
	for _, loss := range s.Losses {
		if !loss.Newest {
			u.lost = loss.String()
		}
	}
	return s.Broken()
}

// scrub reads the next files of the state at last.
func (u *auditor) scrub(ctx context.Context, a *Archive, last *Head, mostFiles int) error {
	if time.Now().Before(u.scrubAt) {
		return nil
	}
	u.credit = min(u.credit+scrubBytes, scrubBytes)
	b := last.Base
	for files := 0; files < mostFiles && u.credit > 0; files++ {
		f := a.partFile(b, u.step+1)
		if u.step >= b.Parts {
			f = a.segmentFile(b.After + uint64(u.step-b.Parts))
		}
		if f.base == "" && f.number > last.Number {
			u.step = 0
			u.scrubAt = time.Now().Add(scrubRepause)
			return nil
		}
		s, err := f.fetch(ctx)
		if err != nil {
			return err
		}
		u.credit -= s.Bytes
		u.step++
	}
	return nil
}

// unrestorable reports whether err, which an audit has returned, calls for a new base.
func unrestorable(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, ErrExpired) || errors.Is(err, store.ErrKey)
}

// restoreLabel writes the label again if it is lost and the log still has the segment last.
func (a *Archive) restoreLabel(ctx context.Context, last *Head) (wasLost bool, _ error) {
	_, err := a.folder.ReadFile(ctx, labelName, maxLabel)
	switch {
	case errors.Is(err, store.ErrKey): // it is of the time before this key
		return false, nil
	case !errors.Is(err, fs.ErrNotExist):
		return false, err
	}
	if err := a.checkKept(ctx, last); err != nil {
		return false, err
	}
	return true, a.writeLabel(ctx)
}
