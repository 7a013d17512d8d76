package expiry

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/internal/background"
)

const (
	// After a sweep a vnode rests sweepShare times as long, up to longestRest.
	sweepShare  = 20
	longestRest = 10 * time.Minute

	// While requests arrive, a time slice is followed by a rest this many times as long.
	sweepRest  = 4
	surveyRest = 100 // if it has found nothing
)

// Register gives a sweeper to each vnode of the table whose records can expire.
func Register(slots *slot.Table) {
	slots.Register(func(v *slot.Vnode) slot.Observer {
		if v.Service.Expirer == nil {
			return slot.Observer{}
		}
		return slot.Observer{State: &sweeper{env: slots.Env, v: v}}
	})
}

// sweeper sweeps one vnode. Only Sweep uses it.
type sweeper struct {
	env        *env.Env
	v          *slot.Vnode
	restsUntil time.Time
}

// Sweep periodically sweeps the vnodes that have expired records, until the host stops. It also sweeps when
// a simulation has skipped time.
func Sweep(t *slot.Table, skipped <-chan struct{}) {
	every := t.Config.SweepEvery
	untilNext := func() time.Duration {
		now := t.Now()
		return now.Truncate(every).Add(every).Sub(now)
	}
	for {
		select {
		case <-time.After(untilNext()):
		case <-skipped:
		case <-t.Ctx.Done():
			return
		}
		if !t.Transfers.Alone() && !slices.ContainsFunc(t.Transfers.Others(), t.Config.Up) {
			continue
		}
		if t.TimeDoubted(every) {
			continue
		}
		openOneIdle(t)
		before := t.Now().Truncate(every).Add(-every)
		all := sweepers(t)
		for _, s := range all {
			s.logFailure(s.sweep(t.Ctx, before))
		}
		end := time.Now().Add(untilNext() * 9 / 10)
		for _, s := range all {
			s.logFailure(s.survey(t.Ctx, before, end))
		}
	}
}

// sweepers returns the sweepers of the open slots.
func sweepers(t *slot.Table) (all []*sweeper) {
	for _, v := range t.All() {
		if s := slot.StateOf[sweeper](v); s != nil {
			all = append(all, s)
		}
	}
	return all
}

// openOneIdle opens one slot that has a file and was not used since the start, so that idle
// slots are swept too.
func openOneIdle(t *slot.Table) {
	for _, svc := range t.Services {
		for p := range ring.Partition(svc.Partitions) {
			if svc.Expirer != nil && t.Get(svc, p) == nil && t.Journal.HasFile(svc.File(p)) {
				if _, err := t.Open(svc, p, 0); err == nil {
					return
				}
			}
		}
	}
}

// logFailure takes the outcome of a sweep or survey. After a failure the next one continues it.
func (s *sweeper) logFailure(err error) {
	if err != nil {
		s.env.Log.Debug("not swept", "service", s.v.Service.Name, "partition", s.v.ID.Partition, "err", err)
	}
}

// sweep replaces the records that are known to have expired at before, unless the vnode rests.
func (s *sweeper) sweep(ctx context.Context, before time.Time) error {
	began := time.Now()
	schedule := s.v.Store.Schedule()
	if schedule == nil || began.Before(s.restsUntil) {
		return nil
	}
	err := errors.Join(s.sweepDueKeys(ctx, schedule, before), s.sweepDueRanges(ctx, schedule, before))
	s.restsUntil = time.Now().Add(min(sweepShare*time.Since(began), longestRest))
	return err
}

func (s *sweeper) sweepDueKeys(ctx context.Context, schedule *background.Schedule, before time.Time) (err error) {
	for keys := schedule.DueKeys(background.DueAt(before)); len(keys) > 0; {
		t := timeSlice{sweeper: s, schedule: schedule, before: before, rest: sweepRest}
		keys, err = t.sweepKeys(ctx, keys)
	}
	return err
}

func (s *sweeper) sweepDueRanges(ctx context.Context, schedule *background.Schedule, before time.Time) (err error) {
	due := func(from string) (background.Range, bool) { return schedule.NextDue(from, background.DueAt(before)) }
	for from, more := "", true; more; more = from != "" {
		t := timeSlice{sweeper: s, schedule: schedule, before: before, rest: sweepRest}
		from, err = t.sweepRanges(ctx, due, from)
	}
	return err
}

// survey sweeps the records that the schedule does not know, until end.
func (s *sweeper) survey(ctx context.Context, before, end time.Time) (err error) {
	schedule := s.v.Store.Schedule()
	if schedule == nil {
		return nil
	}
	schedule.Recheck()
	for more := true; more && time.Now().Before(end); {
		more, err = s.surveySlice(ctx, schedule, before)
	}
	if schedule.Unsaved() {
		s.v.Store.SaveSchedule()
	}
	return err
}

func (s *sweeper) surveySlice(ctx context.Context, schedule *background.Schedule, before time.Time) (more bool, err error) {
	t := timeSlice{sweeper: s, schedule: schedule, before: before, rest: surveyRest}
	next, err := t.sweepRanges(ctx, schedule.NextUnknown, "")
	return next != "", err
}
