package expiry

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/scan"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	sweepChunk = 1000    // records that are looked at in a turn of bulk work
	sweepBytes = 1 << 20 // of their keys and values
	sweepShare = 20      // after a sweep a vnode rests this many times as long

	// While requests arrive, a turn is followed by a rest this many times as long.
	sweepRest  = 4
	surveyRest = 100 // if it has found nothing
)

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
			if s.due(before) {
				s.logFailure(s.sweep(t.Ctx, before))
			}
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

// logFailure takes the outcome of a sweep or survey. After a failure the next survey continues it.
func (s *sweeper) logFailure(err error) {
	if err != nil {
		s.env.Log.Debug("not swept", "service", s.v.Service.Name, "partition", s.v.ID.Partition, "err", err)
	}
}

// sweep replaces the records that had expired at before.
func (s *sweeper) sweep(ctx context.Context, before time.Time) error {
	began := time.Now()
	s.surveyed = false
	s.next = nil
	// No record is missed: one that is appended after the reset is noted, and the sync shows the others to the scan.
	s.stored.ms.Store(0)
	err := s.v.Store.Sync()
	for err == nil && !s.surveyed {
		err = s.sweepTurn(ctx, before, sweepRest)
	}
	s.rest = time.Now().Add(sweepShare * time.Since(began))
	return err
}

// survey continues the vnode's first sweep, until end.
func (s *sweeper) survey(ctx context.Context, before, end time.Time) (err error) {
	for err == nil && !s.surveyed && time.Now().Before(end) {
		err = s.sweepTurn(ctx, before, surveyRest)
	}
	return err
}

// sweepTurn sweeps the next records. If none has expired, it rests for rest times as long as that took.
func (s *sweeper) sweepTurn(ctx context.Context, before time.Time, rest time.Duration) error {
	var left []storage.Write
	var n, size int
	take := func(key []byte, r vnodes.Record) bool {
		at := s.v.Service.Expires(r)
		if !at.IsZero() && !at.After(before) {
			r = s.v.Service.Expire(r, before)
			r.Value = bytes.Clone(r.Value) // r itself comes back if that has failed
			left = append(left, storage.Write{Key: bytes.Clone(key), Record: r})
			at = s.v.Service.Expires(r)
		}
		s.stored.note(at)
		n++
		size += len(key) + len(r.Value)
		return n < sweepChunk && size < sweepBytes
	}
	next, took, err := scan.Turn{Pacer: s.env.Pacer, From: s.next, Take: take}.Run(ctx, s.v.Store)
	if err == nil && len(left) > 0 {
		err = s.v.MergeFrom(slot.FromHints, left)
		rest = sweepRest
	}
	if err == nil {
		s.surveyed = next == nil
		s.next = next
	}
	if s.env.Pacer.Busy.Load() { // outside the turn, which transfers need
		system.Sleep(ctx, min(rest*took, s.env.Config.SweepEvery/100))
	}
	return err
}
