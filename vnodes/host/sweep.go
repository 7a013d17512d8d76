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

// Records of an Expirer go out of date by themselves. Each copy of a partition is swept by
// its own node: what is out of date is merged with what Expire leaves of it, and a tombstone
// is reaped like any other. All nodes sweep at the same times of the clock that they agree on,
// up to the same time, so that copies hardly ever differ when they are compared.
//
// Clocks differ, so nothing is swept before it has been out of date for SweepEvery, and
// nothing by a node that can reach no other member: its own clock may be an hour ahead.

const (
	sweepChunk = 1000    // records that are looked at in a turn of bulk work
	sweepBytes = 1 << 20 // of their keys and values
	sweepShare = 20      // how many times as long as a sweep took no other one of the vnode begins
)

// outdated is what is known of when a vnode's records go out of date.
type outdated struct {
	soonest atomic.Int64 // in ms since 1970; 0: not known; math.MaxInt64: none does
	rest    time.Time    // no sweep before; the sweeper's own
}

// note takes note of a record that goes out of date at t, if t is not zero.
func (o *outdated) note(t time.Time) {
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

// sweeps looks every now and then for vnodes that have something out of date, until Close.
func (m *Manager) sweeps() {
	every := m.cfg.SweepEvery
	for {
		now := m.now()
		if !pause(m.ctx, now.Truncate(every).Add(every).Sub(now)) {
			return
		}
		if !m.transfers.Alone() && !slices.ContainsFunc(m.transfers.Others(), m.cfg.Up) {
			continue
		}
		m.openOne()
		before := m.now().Truncate(every).Add(-every)
		for _, v := range m.open() {
			if v.svc.expirer == nil || v.id.fallback != "" || v.outdated.soonest.Load() > before.UnixMilli() || time.Now().Before(v.outdated.rest) {
				continue
			}
			began := time.Now()
			if err := v.sweep(m.ctx, before); err != nil {
				m.log.Debug("not swept", "service", v.svc.Name, "partition", v.id.partition, "err", err)
				v.outdated.soonest.Store(0)
			}
			v.outdated.rest = time.Now().Add(sweepShare * time.Since(began))
		}
	}
}

// openOne opens the vnode of a slot that has a file and has not been used since the start:
// nobody else might do so for long.
func (m *Manager) openOne() {
	for _, svc := range m.services {
		for p := range svc.vnodes {
			if p := ring.Partition(p); svc.expirer != nil && svc.vnodes[p].Load() == nil && m.journal.HasFile(slotFile(svc, p)) {
				if _, err := m.openSlot(svc, p, 0); err == nil {
					return
				}
			}
		}
	}
}

// sweep replaces what was out of date at before.
func (v *vnode) sweep(ctx context.Context, before time.Time) error {
	v.outdated.soonest.Store(math.MaxInt64) // what is appended from here on is noted
	if err := v.store.Sync(); err != nil {  // and what was before is seen
		return err
	}
	var from []byte
	for whole := false; !whole; {
		began, ok := v.m.bulk.begin(ctx)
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
			v.outdated.note(at)
			whole = n < sweepChunk && size < sweepBytes
			return whole
		})
		v.m.bulk.end(ctx, time.Since(began))
		if err == nil && len(left) > 0 {
			err = v.mergeFrom(kept, left)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
