package slot

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/vnodes"
)

// LogProgress says how far a slot has applied its log.
type LogProgress struct {
	Last      uint64 // the index of the log's last entry
	Unapplied uint64 // of the first whose writes the records lack; math.MaxUint64 if there is none
	Time      uint64 // of the last entry that is applied
	Partial   bool   // the slot is copying its leader's records, which come in the order of their keys
}

// Readable reports whether the slot has all that it has acknowledged, and would answer a coverage call at once.
func (v *Vnode) Readable() bool {
	if v.doubted() {
		v.Post((*Vnode).applyDoubts)
		return false
	}
	return v.May(admission.Fold) && v.begun.Load() && v.Check() == nil
}

// Breaks changes whenever the writes that Table.Appending is told of may differ from those that the records get: the
// slot is being filled, or an append has failed.
func (v *Vnode) Breaks() uint32 { return v.breaks.Load() }

// retractingOnFailure wraps the done of an append whose writes have been noted already.
func (v *Vnode) retractingOnFailure(done func(error)) func(error) {
	return func(err error) {
		if err != nil {
			v.breaks.Add(1)
			v.Post((*Vnode).rereadOpenRecords)
		}
		done(err)
	}
}

// A fold that finds nothing for foldSilence emits an older record, so that it is not taken for a stalled one. It reads
// the clock once in foldSkips records.
const (
	foldSilence = time.Second
	foldSkips   = 1024
)

// foldSince emits the records that are stamped at since or later, with tombstones.
func (v *Vnode) foldSince(ctx context.Context, since uint64, emit func(*wire.Item) error) (failed error) {
	if err := v.Idle(ctx); err != nil { // a tail has a write just before the store does
		return err
	}
	if err := v.Store.Sync(); err != nil || v.Store.MaxTime() < since {
		return err
	}
	var it wire.Item
	skipped, emitted := 0, time.Now()
	err := v.Store.Ascend(nil, v.env.Pacer.Paced(ctx, func(key []byte, r vnodes.Record) bool {
		if r.Stamp.Time < since {
			if skipped++; skipped%foldSkips != 0 || time.Since(emitted) < foldSilence {
				return true
			}
			emitted = time.Now()
		}
		it = wire.Item{Key: key, Stamp: r.Stamp, Deleted: r.Deleted(), Value: r.Value}
		if failed = ctx.Err(); failed == nil {
			failed = emit(&it)
		}
		return failed == nil
	}))
	if failed != nil {
		return failed
	}
	return err
}
