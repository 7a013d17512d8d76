package slot

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Each node sweeps the expired records of its own slots: it merges them with what
// Expire leaves of them, and the resulting tombstones are collected like any others. All
// nodes sweep at the same times and up to the same time, so replicas rarely differ.
//
// Because clocks differ, a record is swept only after it has been expired for SweepEvery,
// and never by a node that reaches no other member: its clock may be far ahead. Nor is it swept just after the
// clocks were set, since they may be set back.
//
// A vnode notes when the records expire that it writes. Those that it opens with are unknown, so it surveys
// them once. That is a sweep which is slow, since it mostly finds nothing, and which makes way for the others.

const (
	sweepChunk = 1000    // records that are looked at in a turn of bulk work
	sweepBytes = 1 << 20 // of their keys and values
	sweepShare = 20      // after a sweep a vnode rests this many times as long

	// While requests arrive, a turn is followed by a rest this many times as long.
	sweepRest  = 4
	surveyRest = 100 // if it has found nothing
)

// expirations tracks when a vnode's records expire.
type expirations struct {
	soonest atomic.Int64 // of the noted records, in ms since 1970; 0 if none expires

	// Used by the sweeper only.
	rest     time.Time // no sweep before this
	surveyed bool      // all records are noted
	next     []byte    // the key at which the survey continues
}

// note records that a record expires at t, unless t is zero.
func (o *expirations) note(t time.Time) {
	if t.IsZero() {
		return
	}
	for ms := max(t.UnixMilli(), 1); ; {
		known := o.soonest.Load()
		if known != 0 && known <= ms || o.soonest.CompareAndSwap(known, ms) {
			return
		}
	}
}

// due reports whether it is time to sweep noted records that had expired at before.
func (o *expirations) due(before time.Time) bool {
	soonest := o.soonest.Load()
	return soonest != 0 && soonest <= before.UnixMilli() && !time.Now().Before(o.rest)
}

// sweepExpired periodically sweeps the vnodes that have expired records, until Close.
func (t *Table) sweepExpired() {
	every := t.Config.SweepEvery
	untilNext := func() time.Duration {
		now := t.Now()
		return now.Truncate(every).Add(every).Sub(now)
	}
	for system.Sleep(t.Ctx, untilNext()) {
		if !t.Transfers.Alone() && !slices.ContainsFunc(t.Transfers.Others(), t.Config.Up) {
			continue
		}
		if t.TimeDoubted(every) {
			continue
		}
		t.openOneIdle()
		before := t.Now().Truncate(every).Add(-every)
		all := slices.DeleteFunc(t.All(), func(v *Vnode) bool { return v.Service.Expirer == nil })
		for _, v := range all {
			if v.expirations.due(before) {
				v.swept(v.sweep(t.Ctx, before))
			}
		}
		end := time.Now().Add(untilNext() * 9 / 10)
		for _, v := range all {
			v.swept(v.survey(t.Ctx, before, end))
		}
	}
}

// openOneIdle opens one slot that has a file and was not used since the start, so that idle
// slots are swept too.
func (t *Table) openOneIdle() {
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

// swept takes the outcome of a sweep or survey. After a failure the next survey continues it.
func (v *Vnode) swept(err error) {
	if err != nil {
		v.env.Log.Debug("not swept", "service", v.Service.Name, "partition", v.ID.Partition, "err", err)
	}
}

// sweep replaces the records that had expired at before.
func (v *Vnode) sweep(ctx context.Context, before time.Time) (err error) {
	o, began := &v.expirations, time.Now()
	o.soonest.Store(0)   // what is appended from here on is noted
	err = v.Store.Sync() // and what was before is seen
	for o.surveyed, o.next = false, nil; err == nil && !o.surveyed; {
		err = v.sweepTurn(ctx, before, sweepRest)
	}
	o.rest = time.Now().Add(sweepShare * time.Since(began))
	return err
}

// survey continues the vnode's first sweep, until end.
func (v *Vnode) survey(ctx context.Context, before, end time.Time) (err error) {
	for o := &v.expirations; err == nil && !o.surveyed && time.Now().Before(end); {
		err = v.sweepTurn(ctx, before, surveyRest)
	}
	return err
}

// sweepTurn sweeps the next records. If none has expired, it rests for rest times as long as that took.
func (v *Vnode) sweepTurn(ctx context.Context, before time.Time, rest time.Duration) error {
	began, ok := v.env.Pacer.Begin(ctx)
	if !ok {
		return ctx.Err()
	}
	var left []storage.Write
	var next []byte
	o, n, size, more := &v.expirations, 0, 0, true
	err := v.Store.Ascend(o.next, func(key []byte, r vnodes.Record) bool {
		at := v.Service.Expires(r)
		if !at.IsZero() && !at.After(before) {
			r = v.Service.Expire(r, before)
			r.Value = bytes.Clone(r.Value) // r itself comes back if that has failed
			left = append(left, storage.Write{Key: bytes.Clone(key), Record: r})
			at = v.Service.Expires(r)
		}
		o.note(at)
		n, size = n+1, size+len(key)+len(r.Value)
		if more = n < sweepChunk && size < sweepBytes; !more {
			next = append(bytes.Clone(key), 0)
		}
		return more
	})
	took := time.Since(began)
	v.env.Pacer.End(ctx, took)
	if err == nil && len(left) > 0 {
		err, rest = v.MergeFrom(FromHints, left), sweepRest
	}
	if err == nil {
		o.surveyed, o.next = more, next
	}
	if v.env.Pacer.Busy.Load() { // outside the turn, which transfers need
		system.Sleep(ctx, min(rest*took, v.env.Config.SweepEvery/100))
	}
	return err
}
