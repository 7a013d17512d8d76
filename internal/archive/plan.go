package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// Plan is what makes up the state at one segment: Base, merged with the segments after From, up to and including To.
type Plan struct {
	Base     *Base
	From, To *Head
}

var endOfTime = time.Unix(1<<40, 0)

// Plan returns the newest state that holds nothing written after at. The zero time stands for the newest of all.
func (a *Archive) Plan(ctx context.Context, at time.Time) (*Plan, error) {
	if at.IsZero() {
		at = endOfTime
	}
	to, err := a.find(ctx, at)
	if to != nil && at.Sub(to.Fixed) >= time.Millisecond { // times are printed rounded up
		err = a.checkAfter(ctx, to)
	}
	if err != nil {
		return nil, err
	}
	first, err := a.firstFrom(ctx, 1)
	switch {
	case err != nil:
		return nil, err
	case first == 0:
		return nil, cmp.Or(a.checkEnd(ctx, 0), fmt.Errorf("%w: %s has no segment yet", ErrNoBase, a))
	case to == nil:
		if _, err := a.Head(ctx, first); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%w: %s begins later", ErrNoBase, a)
	case to.Base == nil:
		return nil, fmt.Errorf("%w: no base of %s was complete at %s", ErrNoBase, a, to.Fixed.Format(time.RFC3339))
	case to.Base.After < first:
		return nil, fmt.Errorf("%w: %s no longer has segment %d, which the state at %s needs", ErrNoBase, a, to.Base.After, to.Fixed.Format(time.RFC3339))
	}
	return a.PlanOf(ctx, to)
}

// PlanOf returns the state at a segment that has a base.
func (a *Archive) PlanOf(ctx context.Context, to *Head) (*Plan, error) {
	from, err := a.Head(ctx, to.Base.After)
	if err != nil {
		return nil, err
	}
	return &Plan{Base: to.Base, From: from, To: to}, nil
}

// Metas returns the last segment of each stretch of a plan that has one Meta, the oldest first.
func (a *Archive) Metas(ctx context.Context, p *Plan) ([]*Head, error) {
	heads := []*Head{p.To}
	for h := p.To; h.MetaIn > p.From.Number; {
		var err error
		if h, err = a.Head(ctx, h.MetaIn-1); err != nil {
			return nil, err
		}
		heads = append(heads, h)
	}
	slices.Reverse(heads)
	return heads, nil
}

// Users returns the cluster's users as of a segment; nil if they were not archived.
func (a *Archive) Users(ctx context.Context, h *Head) (json.RawMessage, error) {
	if h.UsersIn == 0 {
		return nil, nil
	}
	h, err := a.Head(ctx, h.UsersIn)
	if err != nil {
		return nil, err
	}
	return h.Users, nil
}

// Steps is the number of the plan's files.
func (p *Plan) Steps() int { return p.Base.Parts + int(p.To.Number-p.From.Number) }

// Verify reads and checks all of a plan. It calls progress, if not nil, for each file, from several goroutines. If a
// segment fails and an earlier one can be restored, the error is a *BrokenError.
func (a *Archive) Verify(ctx context.Context, p *Plan, progress func(steps, records, bytes int64)) error {
	checked := func(s *Segment) error {
		if progress != nil {
			progress(1, s.Records, s.Bytes)
		}
		return nil
	}
	if err := a.EachPart(ctx, p.Base, readAhead, checked); err != nil {
		return err
	}
	last := p.From
	err := a.Each(ctx, p.From, p.To, func(s *Segment) error {
		last = &s.Head
		return checked(s)
	})
	if err != nil && last.Number >= p.To.Base.Ready {
		return &BrokenError{Last: last, Err: err}
	}
	return err
}
