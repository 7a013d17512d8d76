package host

import (
	"bytes"
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Each node sweeps the expired records of its own slots: it merges them with what
// Expire leaves of them, and the resulting tombstones are collected like any others. All
// nodes sweep at the same times and up to the same time, so replicas rarely differ.
//
// Because clocks differ, a record is swept only after it has been expired for SweepEvery,
// and never by a node that reaches no other member: its clock may be far ahead.

const (
	sweepChunk = 1000    // records that are looked at in a turn of bulk work
	sweepBytes = 1 << 20 // of their keys and values
	sweepShare = 20      // after a sweep a vnode rests this many times as long
)

// expirations tracks when a vnode's records expire.
type expirations struct {
	soonest atomic.Int64 // in ms since 1970; 0: not known; math.MaxInt64: none does
	rest    time.Time    // no sweep before this; used by the sweeper only
}

// note records that a record expires at t, unless t is zero.
func (o *expirations) note(t time.Time) {
	if t.IsZero() {
		return
	}
	for ms := max(t.UnixMilli(), 1); ; {
		known := o.soonest.Load()
		if known <= ms || o.soonest.CompareAndSwap(known, ms) {
			return
		}
	}
}

// sweepExpired periodically sweeps the vnodes that have expired records, until Close.
func (t *slotTable) sweepExpired() {
	every := t.cfg.SweepEvery
	for {
		now := t.now()
		if !pause(t.ctx, now.Truncate(every).Add(every).Sub(now)) {
			return
		}
		if !t.transfers.Alone() && !slices.ContainsFunc(t.transfers.Others(), t.cfg.Up) {
			continue
		}
		t.openOneIdle()
		before := t.now().Truncate(every).Add(-every)
		for _, v := range t.all() {
			if v.svc.expirer == nil || v.expirations.soonest.Load() > before.UnixMilli() || time.Now().Before(v.expirations.rest) {
				continue
			}
			began := time.Now()
			if err := v.sweep(t.ctx, before); err != nil {
				t.log.Debug("not swept", "service", v.svc.Name, "partition", v.id.partition, "err", err)
				v.expirations.soonest.Store(0)
			}
			v.expirations.rest = time.Now().Add(sweepShare * time.Since(began))
		}
	}
}

// openOneIdle opens one slot that has a file and was not used since the start, so that idle
// slots are swept too.
func (t *slotTable) openOneIdle() {
	for _, svc := range t.services {
		for p := range svc.vnodes {
			if p := ring.Partition(p); svc.expirer != nil && svc.vnodes[p].Load() == nil && t.journal.HasFile(slotFile(svc, p)) {
				if _, err := t.open(svc, p, 0); err == nil {
					return
				}
			}
		}
	}
}

// sweep replaces the records that had expired at before.
func (v *vnode) sweep(ctx context.Context, before time.Time) error {
	v.expirations.soonest.Store(math.MaxInt64) // what is appended from here on is noted
	if err := v.store.Sync(); err != nil {     // and what was before is seen
		return err
	}
	var from []byte
	for whole := false; !whole; {
		began, ok := v.env.pacer.begin(ctx)
		if !ok {
			return ctx.Err()
		}
		var left []storage.Write
		n, size := 0, 0
		whole = true
		err := v.store.Ascend(from, func(key []byte, r vnodes.Record) bool {
			n, size = n+1, size+len(key)+len(r.Value)
			from = append(append(from[:0], key...), 0)
			at := v.svc.expires(r)
			if !at.IsZero() && !at.After(before) {
				r = v.svc.expire(r, before)
				left = append(left, storage.Write{Key: bytes.Clone(key), Record: r})
				at = v.svc.expires(r)
			}
			v.expirations.note(at)
			whole = n < sweepChunk && size < sweepBytes
			return whole
		})
		v.env.pacer.end(ctx, bulkExpiry*time.Since(began))
		if err == nil && len(left) > 0 {
			err = v.mergeFrom(kept, left)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
