package slot

import (
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/diskqueue"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Origin says where writes come from that are merged.
type Origin uint8

// The origins.
const (
	newWrite    Origin = iota // an effect that is refused if a newer record is here
	effect                    // any other effect
	FromHints                 // hints, and what can be read of a damaged file
	FromReplica               // records from another replica
)

// effect merges a coordinator's writes and answers when they are durable here.
func (v Turn) effect(r *wire.Request) {
	if r.Flags&wire.FlagReserve == 0 {
		if err := v.env.Writable("the write was not taken"); err != nil {
			v.env.FailErr(r, err)
			return
		}
	}
	defer clear(v.incoming[:]) // else it keeps the memory that the effect came in
	writes, err := storage.ParseWritesInto(v.incoming[:0], r.Effect)
	if err != nil {
		v.env.Fail(r, wire.BadRequest, err.Error())
		return
	}
	fresh := r.Flags&wire.FlagFresh != 0
	for i := range writes {
		if err := v.env.Clock.Observe(writes[i].Record.Stamp.Time); err != nil && fresh && r.Flags&wire.FlagAhead == 0 {
			v.env.Fail(r, wire.ClockAhead, err.Error())
			return
		}
	}
	from := effect
	if fresh {
		from = newWrite
	}
	changed, newer, err := v.reconcile(writes, writes[:0], from)
	switch {
	case err != nil:
		v.env.FailErr(r, err)
	case !newer.IsZero():
		r.Reply(wire.Superseded, v.env.Epoch(), newer.Append(nil))
	default: // also with nothing to write: what is there may not be durable yet
		v.Changed(changed)
		v.Append(changed, func(err error) { v.env.Reply(r, nil, Unwritten(err)) })
	}
}

// Unwritten wraps a write error; nil stays nil.
func Unwritten(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("write to disk: %w", err)
}

// MergeFrom merges writes of any origin but an effect through the worker, and waits until they are durable.
// They are bulk work for the disk.
func (v *Vnode) MergeFrom(from Origin, writes []storage.Write) error {
	admitted := v.env.Valve.AwaitBulk(v.env.Ctx, diskqueue.CostOf(writes))
	if !admitted {
		return storage.ErrClosed
	}
	v.Store.PrefetchReplaced(writes) // or the worker would wait for each
	done := make(chan error, 1)
	ok := v.Post(func(v Turn) {
		if err := v.Decide(admission.Merge).Err(); err != nil {
			done <- err
			return
		}
		if err := v.env.TakesRecords(); err != nil {
			done <- err
			return
		}
		v.merge(writes, from, func(_ vnodes.Stamp, err error) { done <- err })
	})
	if !ok {
		return storage.ErrClosed
	}
	return <-done
}

// merge merges writes into the store. done is called when the result is durable, or at once
// with the newer stamp or GC watermark that refuses a new write. Kept records below the
// watermark are skipped.
func (v Turn) merge(writes []storage.Write, from Origin, done func(newer vnodes.Stamp, err error)) {
	changed, newer, err := v.reconcile(writes, nil, from)
	if err == nil && from == FromHints {
		changed, err = v.withDerived(changed)
	}
	if err != nil || !newer.IsZero() {
		done(newer, err)
		return
	}
	v.Changed(v.news(changed))
	// Also with nothing to write: what is there may not be durable yet.
	v.Append(changed, func(err error) { done(vnodes.Stamp{}, Unwritten(err)) })
}

// news returns those of the merged writes that the user's vnode must learn of. Replicas of a log apply it and collect tombstones at
// different times. So the records of one that leaves can differ from the leader's, although they hold nothing new.
func (v Turn) news(changed []storage.Write) []storage.Write {
	l := v.Log()
	if l == nil || v.Service.Invalidates {
		return changed
	}
	return slices.DeleteFunc(slices.Clone(l.Unseen(changed)), func(w storage.Write) bool {
		if !w.Record.Deleted() || l.Writes(w.Key) {
			return false
		}
		have, found, err := v.Store.Latest(w.Key)
		return err == nil && (!found || have.Deleted())
	})
}

// reconcile appends to changed the records that merging writes would change, or returns the
// newer stamp that refuses them. changed may alias writes. The result is valid until the next
// call.
func (v Turn) reconcile(writes, changed []storage.Write, from Origin) ([]storage.Write, vnodes.Stamp, error) {
	watermark := v.tooOld(from)
	for i := range writes {
		w := writes[i]
		have, ok, err := v.latest(w.Key, len(writes) == 1)
		if err != nil {
			return nil, vnodes.Stamp{}, err
		}
		if !ok && w.Record.Stamp.Time < watermark {
			v.table.refusedOld.Add(1)
			if from != FromHints {
				return nil, vnodes.Stamp{Time: watermark}, nil
			}
			continue
		}
		if ok {
			merged, superseded, err := v.mergeRecord(w.Key, have, w.Record, from == newWrite)
			switch {
			case err != nil:
				return nil, vnodes.Stamp{}, err
			case superseded:
				return nil, have.Stamp, nil
			}
			if service.SameRecord(&merged, &have) {
				continue
			}
			w.Record = merged
		}
		changed = append(changed, w)
	}
	return changed, vnodes.Stamp{}, nil
}

// tooOld is the time below which v refuses a record under a key that it lacks. All replicas
// have compared older records, so such a record was deleted and its tombstone collected.
// Records from another replica are always taken: this one may have lost them.
func (v *Vnode) tooOld(from Origin) uint64 {
	if from == FromReplica || v.ID.Fallback != "" { // the owner judges hints
		return 0
	}
	watermark, _ := v.env.Config.ByService.Of(v.Service.Name, v.ID.Partition)
	return watermark
}

// latest is the newest record under key. If it is looked at alone its value may lie in
// the vnode's scratch memory.
func (v Turn) latest(key []byte, alone bool) (vnodes.Record, bool, error) {
	if alone {
		return v.Store.LatestIn(key, &v.scratch)
	}
	return v.Store.Latest(key)
}

// mergeRecord is the service's merge of two versions, unless incoming is a fresh
// write and superseded.
func (v *Vnode) mergeRecord(key []byte, have, incoming vnodes.Record, fresh bool) (vnodes.Record, bool, error) {
	if !v.Service.MergeMayHang() {
		return v.callMerge(key, have, incoming, fresh)
	}
	return v.containMerge(key, have, incoming, fresh)
}

// containMerge is callMerge for a Merge that may hang.
func (v *Vnode) containMerge(key []byte, have, incoming vnodes.Record, fresh bool) (vnodes.Record, bool, error) {
	var merged vnodes.Record
	var superseded bool
	result := v.callHook(v.env.Ctx, "Merge", key, func() (err error) {
		merged, superseded, err = v.callMerge(key, have, incoming, fresh)
		return err
	})
	if result.Failure != nil {
		v.scratch = nil // have may lie there
		return vnodes.Record{}, false, result.Err
	}
	return merged, superseded, result.Err
}

func (v *Vnode) callMerge(key []byte, have, incoming vnodes.Record, fresh bool) (merged vnodes.Record, superseded bool, err error) {
	defer func() {
		if why := recover(); why != nil {
			merged = vnodes.Record{}
			superseded = false
			err = v.env.Panicked(v.Service, v.ID.Partition, why, "key", string(key), "method", "Merge")
		}
	}()
	if fresh && v.Service.Superseded(key, have, incoming) {
		return vnodes.Record{}, true, nil
	}
	return v.Service.Merge(key, have, incoming), false, nil
}

// Append is the only way in which the records of a serving vnode change. done is called when the writes are durable,
// or have failed. To learn of writes, register an [Observer].
func (v Turn) Append(writes []storage.Write, done func(error)) {
	for _, before := range v.observers.beforeAppend {
		done = before(writes, done)
	}
	if len(writes) > 0 && v.needsUndo() {
		done = v.keepReplaced(writes, done)
	}
	v.Store.Append(writes, done)
	for _, after := range v.observers.afterAppend {
		after(writes)
	}
}
