package slot

import (
	"bytes"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/services/optional"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/restore"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// restore is run for records of a backup, the body: each is stored as a new write of
// what it says, merged with what is there. A tombstone deletes a record of an exact service.
func (x *running) restore() (err error) {
	defer func() {
		if why := recover(); why != nil {
			err = x.v.env.Panicked(x.v.Service, x.v.ID.Partition, why)
		}
	}()
	if err := x.tx.claimRoom(); err != nil {
		return err
	}
	writes, err := storage.ParseWrites(bytes.Clone(x.r.Call.Body)) // they outlive the call
	if err != nil {
		return wire.Errorf(wire.BadRequest, "records to restore: %v", err)
	}
	if len(writes) == 0 {
		return x.checkQuiescent()
	}
	hasMessages := slices.ContainsFunc(writes, func(w storage.Write) bool { return hidden.InOutbox(w.Key) })
	x.v.table.noteRestore(x.v.ID.Service, hasMessages)
	latest := clock.Time(x.v.env.StampTime()) + clock.Span(clock.MaxAhead)
	for i := range writes {
		switch t := writes[i].Record.Stamp.Time; {
		case writes[i].Record.Deleted() && !x.v.Service.Plain, i > 0 && bytes.Compare(writes[i-1].Key, writes[i].Key) >= 0:
			return wire.Errorf(wire.BadRequest, "records to restore come in the order of their keys, and none is deleted")
		case t > latest && !x.v.env.Accept(t):
			return wire.Errorf(wire.ClockAhead, "a record is stamped %d ms ahead of this node's clock, which needs the capability %s: "+
				"upgrade the members that ringcore cluster capabilities shows without it", (t-latest)>>16, clustertime.Capability)
		}
		if err := x.restoreOne(&writes[i]); err != nil {
			return err
		}
	}
	return x.derive()
}

// checkQuiescent holds new deliveries back, and fails with Unmet while one of the partition's is under way.
func (x *running) checkQuiescent() error {
	x.v.table.noteRestore(x.v.ID.Service, true)
	sending, found, err := x.tx.stored([]byte(hidden.SendingKey))
	if found && !sending.Deleted() {
		return wire.Errorf(wire.Unmet, "messages of the partition are under way")
	}
	return err
}

// restoreOne adds to the command's writes what w becomes here.
func (x *running) restoreOne(w *storage.Write) error {
	if w.Record.Deleted() {
		return x.restoreDeletion(w.Key)
	}
	if x.v.Service.Plain && hidden.Is(w.Key) {
		r := x.v.env.Rings.Ring()
		_, key := hidden.Place(w.Key, x.v.ID.Partition, r.Q(), r, r.Q())
		x.tx.user("", nil)
		return x.tx.withCalls(func(store calls.Store) error {
			store.Limit = calls.Unlimited
			return restore.Record(store, &x.tx, key, w.Record.Value)
		})
	}
	have, ok, err := x.tx.stored(w.Key)
	if err != nil {
		return err
	}
	if ok && !have.Deleted() && x.r.Call.RestoresMissing() {
		return nil
	}
	base := have.Stamp
	if base.Compare(w.Record.Stamp) < 0 {
		base = w.Record.Stamp
	}
	r := vnodes.Record{Value: w.Record.Value}
	if re, ok := x.v.Service.Proto.(vnodes.Restorer); ok {
		r.Value = re.Restored(w.Key, service.Shown(w.Record))
	}
	if r.Stamp, err = x.stamp(base); err != nil {
		return err
	}
	r.Stamp = statebucket.Carry(w.Record.Stamp, r.Stamp)
	if ok {
		restored := r
		if r, _, err = x.v.mergeRecord(w.Key, have, restored, false); err != nil {
			return err
		}
		if re, ok := x.v.Service.Proto.(optional.Reviver); ok && r.Deleted() {
			r = re.Revived(r, restored)
		}
	}
	w.Record = r
	if err := storage.CheckWrites([]storage.Write{*w}); err != nil {
		return err
	}
	x.tx.writes = append(x.tx.writes, *w)
	x.tx.replaced = append(x.tx.replaced, base)
	if statebucket.Named(r.Stamp) {
		return x.tx.flagNamedBucket()
	}
	return nil
}

// restoreDeletion deletes a record. The tombstone of a state keeps its mark, by which a standby places it.
func (x *running) restoreDeletion(key []byte) error {
	have, _, err := x.tx.stored(key)
	if err != nil {
		return err
	}
	x.tx.user("", nil)
	err = x.tx.withCalls(func(store calls.Store) error { return restore.Delete(store, key) })
	if w := x.tx.written(key); w != nil {
		w.Record.Stamp = statebucket.Carry(have.Stamp, w.Record.Stamp)
	}
	return err
}
