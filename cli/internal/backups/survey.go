package backups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive"
)

// planAt returns the state of a moment, and refuses one that the archive does not have.
func (a *app) planAt(ctx context.Context, ar *archive.Archive, at time.Time, where *storeFlags) (*archive.Plan, error) {
	plan, err := ar.PlanAt(ctx, at, func(limit time.Duration) {
		a.Note("the archive does not reach that time yet; waiting up to %s for its next segment", limit.Round(time.Second))
	})
	gap, ok := errors.AsType[*archive.GapError](err)
	if !ok {
		return plan, err
	}
	hint := "nothing was restored; the last state before it is that of --at " + momentText(gap.Before.Fixed)
	if gap.After != nil {
		hint += ", and the first after it that of --at " + momentText(gap.After.Fixed)
	}
	return nil, base.Failf(base.ExitFailed, hint+"; see what can be restored: "+where.restoreLine(ar.String())+" --list", "%w", err)
}

// noteLosses names the moments that a survey leaves out.
func (a *app) noteLosses(ar *archive.Archive, s *archive.Survey) {
	for _, loss := range s.Losses {
		if !loss.Newest || !loss.To.IsZero() {
			a.Note("warning: %s", &loss)
		}
	}
	if s.Locked {
		a.Note("note: other moments of %s need another key", ar)
	}
}

func (a *app) noteGaps(stretches []archive.Stretch) {
	for i := 1; i < len(stretches); i++ {
		from, to := stretches[i-1].Last.Fixed, stretches[i].First.Fixed
		what := "a gap: nothing was archived"
		if to.Before(from) {
			what = "the cluster's clocks were set back"
		}
		a.Note("note: %s from %s to %s", what, base.LocalTime(from), base.LocalTime(to))
	}
}

// lostNewest explains err, by which the newest state of an archive cannot be restored. It may be nil.
func lostNewest(err error) error {
	if err == nil {
		return nil
	}
	return base.Failf(base.ExitFailed, "put the files back from a copy; an archiver that can go on stores a new base by itself",
		"the newest state cannot be restored: %w", err)
}

// restorableMoments lists an archive. If its newest state is lost, it returns the rest too.
func (a *app) restorableMoments(ctx context.Context, ar *archive.Archive) (all []Restorable, _ error) {
	survey, err := ar.Survey(ctx)
	if err != nil {
		return nil, err
	}
	a.noteLosses(ar, survey)
	for _, span := range survey.Spans {
		stretches, err := ar.Stretches(ctx, span.End)
		if errors.Is(err, archive.ErrExpired) {
			continue
		}
		if errors.Is(err, archive.ErrDamaged) && span.Replaced {
			a.Note("warning: %v", err)
			continue
		}
		if err != nil {
			return all, err
		}
		if span.Replaced {
			a.Note("warning: a file of the moments up to %s was found damaged; --verify says which", base.LocalTime(span.End.Fixed))
		}
		a.noteGaps(stretches)
		for _, s := range stretches {
			all = append(all, Restorable{
				URL: ar.String(), Kind: "archive", Cluster: s.Last.Cluster, From: s.First.Fixed, To: s.Last.Fixed,
				Records: s.Records, Bytes: s.Bytes, BaseRecords: span.End.Base.Records, AtLeast: s.AtLeast, Whole: true, Lacks: lacksAt(s.Last),
			})
		}
	}
	return all, lostNewest(survey.Broken())
}

// spansToVerify returns what restore --verify reads: the state at a moment, or all that can be restored. Files that
// are missing fail it, unless the archiver has found that and has stored a new base: mended then says so.
func (a *app) spansToVerify(ctx context.Context, ar *archive.Archive, at time.Time, where *storeFlags) (_ []archive.Span, mended bool, _ error) {
	survey := new(archive.Survey)
	if at.IsZero() {
		var err error
		survey, err = ar.Survey(ctx)
		if err != nil {
			return nil, false, err
		}
	}
	for _, loss := range survey.Losses {
		if !loss.Replaced {
			return nil, false, loss.Err
		}
	}
	a.noteLosses(ar, survey)
	if len(survey.Spans) > 0 {
		return survey.Spans, len(survey.Losses) > 0, nil
	}
	plan, err := a.planAt(ctx, ar, at, where)
	if err != nil {
		return nil, false, err
	}
	return []archive.Span{{End: plan.To}}, false, nil
}

// verifyArchive is restore --verify.
func (a *app) verifyArchive(ctx context.Context, ar *archive.Archive, at time.Time, where *storeFlags) error {
	spans, mended, err := a.spansToVerify(ctx, ar, at, where)
	if err != nil {
		return err
	}
	var all []Done
	var rows base.Rows
	for _, span := range spans {
		plan, err := ar.PlanOf(ctx, span.End)
		if err != nil {
			return err
		}
		done, err := a.verifyPlan(ctx, ar, plan)
		if errors.Is(err, archive.ErrDamaged) && span.Replaced {
			a.Note("warning: some moments up to %s are lost: %v", base.LocalTime(span.End.Fixed), err)
			mended = true
			continue
		}
		if err != nil {
			return err
		}
		stretches, err := ar.Stretches(ctx, span.End)
		if err != nil {
			return err
		}
		a.noteGaps(stretches)
		a.noteLacks(ar.String()+" as of "+base.LocalTime(span.End.Fixed), done.Lacks)
		all = append(all, done)
		rows.Add(base.LocalTime(nextSecond(plan.Base.Time)), base.LocalTime(nextSecond(span.End.Fixed)), plan.Steps(), done.Records, base.Size(done.Bytes))
	}
	if err := a.Table(all, "FROM TO FILES RECORDS BYTES", rows); err != nil || a.JSON() {
		return err
	}
	verdict := "whole and undamaged"
	if mended {
		verdict = "these are whole and undamaged; other moments are lost, and the archiver has stored a new base for that reason"
	}
	if len(all) > 0 && len(all[len(all)-1].Lacks) > 0 {
		verdict = lackingVerdict
	}
	_, err = fmt.Fprintln(a.Out, verdict)
	return err
}
