package archive

import (
	"context"
	"slices"
)

// maxCounted bounds the heads that are read to count the records of segments without a Pace.
const maxCounted = 2000

// Stretch is a row of segments with one base and no gap. Every moment from First.Fixed to Last.Fixed can be restored.
type Stretch struct {
	First, Last *Head
	// What a restore of Last reads: the base, and each change since. A key counts once for each segment that has it.
	Records, Bytes int64
	AtLeast        bool // not all segments were counted
}

// Stretches divides the moments of one base, up to its segment end, at their gaps. The oldest comes first.
func (a *Archive) Stretches(ctx context.Context, end *Head) ([]Stretch, error) {
	b := end.Base
	runs, err := a.runs(ctx, b.After+1, end)
	if err != nil {
		return nil, err
	}
	ready, err := a.Head(ctx, b.Ready)
	if err != nil {
		return nil, err
	}
	var all []Stretch
	s := Stretch{First: ready, Records: b.Records, Bytes: b.Bytes}
	budget := maxCounted
	for _, r := range runs {
		if r.first.Number > b.Ready && (r.first.followsGap(s.Last) || s.Last.Fixed.Sub(r.first.Fixed) > eraStep) {
			all = append(all, s)
			s.First = r.first
		}
		s.Last = r.last
		if err := a.count(ctx, &s, r, &budget); err != nil {
			return nil, err
		}
	}
	return append(all, s), nil
}

// run is a row of segments that is known to have no gap.
type run struct{ first, last *Head }

// runs returns those from segment low up to end, the oldest first.
func (a *Archive) runs(ctx context.Context, low uint64, end *Head) ([]run, error) {
	var all []run
	for last := end; ; {
		first, err := a.runStart(ctx, low, last)
		if err != nil {
			return nil, err
		}
		all = append(all, run{first, last})
		if first.Number == low {
			slices.Reverse(all)
			return all, nil
		}
		last, err = a.Head(ctx, first.Number-1)
		if err != nil {
			return nil, err
		}
	}
}

// runStart returns the first segment, from low on, of the run that last ends. Without a Pace, that is the first that
// the same archiver has written.
func (a *Archive) runStart(ctx context.Context, low uint64, last *Head) (*Head, error) {
	if last.Steady > 0 {
		return a.Head(ctx, max(last.Steady, low))
	}
	first := last
	for low < first.Number {
		h, err := a.Head(ctx, low+(first.Number-low)/2)
		switch {
		case err != nil:
			return nil, err
		case h.session() == last.session() && h.Clamped == last.Clamped:
			first = h
		default:
			low = h.Number + 1
		}
	}
	return first, nil
}

// count adds the records of r to s. budget is how many heads it may still read.
func (a *Archive) count(ctx context.Context, s *Stretch, r run, budget *int) error {
	if r.last.Steady > 0 {
		s.Records += r.last.SumRecords - r.first.SumRecords + r.first.Records
		s.Bytes += r.last.SumBytes - r.first.SumBytes + r.first.Bytes
		return nil
	}
	for n := r.last.Number; n >= r.first.Number; *budget-- {
		if *budget == 0 {
			s.AtLeast = true
			return nil
		}
		h, err := a.Head(ctx, n)
		if err != nil {
			return err
		}
		s.Records += h.Records
		s.Bytes += h.Bytes
		n = min(h.Changed, n-1)
	}
	return nil
}
