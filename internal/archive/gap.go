package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// gapSlack is how much later than due a segment may be without leaving a gap: a failover delays a round by that.
const gapSlack = 3 * time.Second

// Pace says how a segment follows those before. Archivers of the first releases leave it empty.
type Pace struct {
	EveryMS int64     `json:"every_ms,omitempty"` // between the archiver's rounds
	Quiet   time.Time `json:"quiet,omitzero"`     // rounds that were not stored found no change until then
	// Steady is the first of the segments up to this one that have no gap between them.
	Steady uint64 `json:"steady,omitempty"`
	// The sums of Records and Bytes, from Steady up to this segment.
	SumRecords int64 `json:"sum_records,omitempty"`
	SumBytes   int64 `json:"sum_bytes,omitempty"`
}

// setPace fills in the Pace of h, which follows last. That may be nil.
func (h *Head) setPace(last *Head, every time.Duration, quiet time.Time) {
	h.Pace = Pace{EveryMS: every.Milliseconds(), Steady: h.Number, SumRecords: h.Records, SumBytes: h.Bytes}
	if last == nil {
		return
	}
	if quiet.After(last.Fixed) && h.Records > 0 && (!quiet.After(h.Fixed) || h.BeginsEra()) {
		h.Quiet = quiet
	}
	if last.Steady > 0 && !h.followsGap(last) && !h.BeginsEra() {
		h.Steady = last.Steady
		h.SumRecords += last.SumRecords
		h.SumBytes += last.SumBytes
	}
}

// every is the time between two rounds of the archiver that has written h.
func (h *Head) every() time.Duration {
	return cmp.Or(time.Duration(h.EveryMS)*time.Millisecond, DefaultEvery)
}

// session names the run of the archiver that has written h.
func (h *Head) session() string { return h.ID[:min(len(h.ID), sessionLength)] }

// unchangedUntil is the last moment at which the state was known to be that of last, the segment before h.
func (h *Head) unchangedUntil(last *Head) time.Time {
	if h.Quiet.After(last.Fixed) {
		return h.Quiet
	}
	return last.Fixed
}

// followsGap reports whether the changes in h were made at unknown moments of a longer time than a round covers.
func (h *Head) followsGap(last *Head) bool {
	if h.Start || h.Records == 0 {
		return h.Start
	}
	limit := last.every() + gapSlack
	if h.Steady == 0 && h.session() == last.session() { // its rounds at rest have left no trace
		limit = 2 * Heartbeat
	}
	return h.Fixed.Sub(h.unchangedUntil(last)) > limit
}

// GapError reports a moment whose state the archive does not have.
type GapError struct {
	At     time.Time
	Before *Head // the last segment before At
	After  *Head // the first after it; nil if the archive ends earlier
}

func (e *GapError) Error() string {
	if e.After == nil {
		return fmt.Sprintf("the archive ends %s before that time", e.At.Sub(e.Before.Fixed).Round(time.Second))
	}
	return "that time lies in a gap: " + describeGap(e.Before, e.After)
}

func describeGap(before, after *Head) string {
	from := after.unchangedUntil(before)
	if after.Fixed.Before(from) {
		return fmt.Sprintf("the cluster's clocks were set back from %s to %s", timeText(from), timeText(after.Fixed))
	}
	return fmt.Sprintf("nothing was archived for %s, from %s to %s", after.Fixed.Sub(from).Round(time.Second), timeText(from), timeText(after.Fixed))
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// PlanAt is Plan, but it fails with a *GapError unless the plan's state is that of at, give or take a round. If at
// lies after the newest segment and the next one may still come, it calls waiting with the longest wait, and waits,
// unless waiting is nil.
func (a *Archive) PlanAt(ctx context.Context, at time.Time, waiting func(time.Duration)) (*Plan, error) {
	var passed uint64 // a segment that is known not to be the last before at
	for {
		p, err := a.Plan(ctx, at)
		if err != nil || at.IsZero() {
			return p, err
		}
		grace := max(p.To.every(), time.Second) // listings round up to a second
		if at.Sub(p.To.Fixed) <= grace {
			return p, nil
		}
		next, err := a.awaitNext(ctx, p.To, waiting)
		switch {
		case err != nil:
			return nil, err
		case next == nil && p.To.End: // a demoted cluster does not change
			return p, nil
		case next == nil:
			return nil, &GapError{At: at, Before: p.To}
		case next.BeginsEra():
			return planBeforeEra(p, next, at, grace)
		case !next.Fixed.After(at) && p.To.Number <= passed:
			return nil, damaged("the times of the segments after %d are out of order", p.To.Number)
		case !next.Fixed.After(at): // it has come since the plan was made
			passed = p.To.Number
		case next.followsGap(p.To) && at.Sub(next.unchangedUntil(p.To)) > grace:
			return nil, &GapError{At: at, Before: p.To, After: next}
		default:
			return p, nil
		}
	}
}

// awaitNext returns the head after h; nil if there is none by the time that a running archiver would have stored it.
func (a *Archive) awaitNext(ctx context.Context, h *Head, waiting func(time.Duration)) (*Head, error) {
	patience := h.every() + gapSlack
	if h.Records == 0 {
		patience += Heartbeat
	}
	due := time.Now().Add(min(patience, patience-time.Since(h.Fixed)))
	for first := true; ; first = false {
		next, err := a.Head(ctx, h.Number+1)
		if !errors.Is(err, fs.ErrNotExist) {
			return next, err
		}
		if h.End || waiting == nil || !time.Now().Before(due) {
			return nil, nil
		}
		if first {
			waiting(time.Until(due))
		}
		if !system.Sleep(ctx, pollEvery) {
			return nil, ctx.Err()
		}
	}
}
