package archive

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// An era is a row of segments whose times do not go back. A new one begins when the cluster's clocks were set back, and
// each head names the first segment of its own. A time may therefore occur in several eras, or between two.

const (
	// eraStep is how far the time must go back for a new era. After a smaller step it stands still instead.
	eraStep = Heartbeat
	// longestRound is more than lies between a round's Begun and Fixed.
	longestRound = time.Minute
	// eraTries is how many damaged heads are passed over in the search for an era's first segment.
	eraTries = 8

	// A leap of the time is believed, and expires what came before it, when it is leapPatience old.
	longLeap     = 24 * time.Hour
	leapPatience = time.Hour
)

// StampTime is later than the stamps of all records up to this round.
func (r *Round) StampTime() time.Time {
	if r.Stamped.After(r.Fixed) {
		return r.Stamped
	}
	return r.Fixed
}

// placeAfter fills in the times and the era of h, which follows last.
func (h *Head) placeAfter(last *Head) {
	h.Era = last.Era
	switch back := last.Fixed.Sub(h.Fixed); {
	case back > eraStep || last.Clamped:
		h.Era = h.Number
	case back > 0: // another node's clock; the search by time needs order
		h.Fixed = last.Fixed
	}
	if last.StampTime().After(h.StampTime()) {
		h.Stamped = last.StampTime()
	}
}

// BeginsEra reports whether the time has gone back at h.
func (h *Head) BeginsEra() bool { return h.Era == h.Number }

// planBeforeEra is the result of PlanAt for a time after p's last segment, if next begins an era. The rounds in between
// have no time.
func planBeforeEra(p *Plan, next *Head, at time.Time, grace time.Duration) (*Plan, error) {
	if next.Records == 0 {
		grace += Heartbeat
	}
	if at.Sub(next.unchangedUntil(p.To)) > grace {
		return nil, &GapError{At: at, Before: p.To, After: next}
	}
	return p, nil
}

// storedHead is the JSON of a Head. Its Fixed is the head's StampTime, which never goes back: the first releases rely
// on that, and wait for it before they write over the records.
type storedHead struct {
	Head
	Clock time.Time `json:"clock,omitzero"` // the head's Fixed, where it could not be told otherwise
}

func (h *Head) stored() *storedHead {
	s := &storedHead{Head: *h}
	if h.Stamped.After(h.Fixed) || h.looksClamped() {
		s.Clock = h.Fixed
		s.Fixed = h.StampTime()
	}
	return s
}

func (s *storedHead) head() *Head {
	h := &s.Head
	switch {
	case !s.Clock.IsZero():
		h.Stamped = h.Fixed
		h.Fixed = s.Clock
	case h.looksClamped():
		h.Clamped = true
		h.Stamped = h.Fixed
		h.Fixed = h.Begun.Add(time.Second) // rounds take far less, as a rule
	}
	return h
}

func (h *Head) looksClamped() bool { return !h.Begun.IsZero() && h.Fixed.Sub(h.Begun) > longestRound }

// find returns the newest segment that holds nothing written after t; nil if there is none. Of several eras it takes
// the newest in which the archive was written at t, or else the one that comes closest.
func (a *Archive) find(ctx context.Context, t time.Time) (*Head, error) {
	last, err := a.lastFrom(ctx, 0)
	if err != nil {
		return nil, err
	}
	var closest *Head
	for last > 0 {
		first, err := a.eraStart(ctx, last)
		if err != nil {
			return nil, err
		}
		h, err := a.findAmong(ctx, t, first, last)
		switch {
		case err != nil:
			return nil, err
		case h == nil:
		case t.Sub(h.Fixed) <= 2*Heartbeat || t.Equal(endOfTime):
			return h, nil
		case closest == nil || h.Fixed.After(closest.Fixed):
			closest = h
		}
		last = first - 1
	}
	return closest, nil
}

// eraStart returns the first segment of the era of segment last; 1 if no head tells.
func (a *Archive) eraStart(ctx context.Context, last uint64) (uint64, error) {
	for n := last; n > 0 && last-n < eraTries; n-- {
		switch h, err := a.Head(ctx, n); {
		case err == nil && h.Clamped:
			return a.firstClamped(ctx, h)
		case err == nil:
			return max(h.Era, 1), nil
		case errors.Is(err, ErrExpired) || errors.Is(err, store.ErrKey):
			return 1, nil
		case !errors.Is(err, ErrDamaged):
			return 0, err
		}
	}
	return 1, nil
}

// firstClamped returns the first of the segments up to last that were given its time.
func (a *Archive) firstClamped(ctx context.Context, last *Head) (uint64, error) {
	low := uint64(1)
	high := last.Number
	for low < high {
		middle := low + (high-low)/2
		switch h, err := a.firstReadable(ctx, middle, high); {
		case err != nil:
			return 0, err
		case h == nil || h.Clamped && h.Stamped.Equal(last.Stamped):
			high = middle
		default:
			low = h.Number + 1
		}
	}
	return low, nil
}

// justLeapt reports whether the moment oldest lies in a leap of the time that last has followed only briefly. If all
// clocks are wrong, the archiver's too, it would delete all that was stored before they were.
func (a *Archive) justLeapt(ctx context.Context, oldest time.Time, last *Head) bool {
	h, err := a.find(ctx, oldest)
	if err != nil || h == nil || h.Number >= last.Number {
		return false
	}
	next, err := a.Head(ctx, h.Number+1)
	return err == nil && next.Fixed.Sub(h.Fixed) > longLeap && last.Fixed.Sub(next.Fixed) < leapPatience
}
