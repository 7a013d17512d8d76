package slot

import (
	"bytes"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

var (
	errStandby    = wire.Errorf(wire.Refused, "%s: send them to the primary, or see ringcore standby status", wire.ReadOnly)
	errRestoring  = wire.Errorf(wire.Refused, "a restore is unfinished, and the cluster serves none of it: ringcore standby status says what to do")
	errNotStandby = wire.Errorf(wire.Refused, "this cluster is no standby, and imports nothing")
)

// Role is the cluster's role for the vnode's service.
func (v *Vnode) Role() ring.Role { return v.env.Rings.Ring().Policy.RoleOf(v.Service.Name) }

// Passive reports whether the slot's records change only by imports and restores.
func (v *Vnode) Passive() bool {
	role := v.Role()
	return role == ring.Standby || role == ring.Restoring
}

// HoldWhileDemoting keeps new transactions and deliveries from beginning, if r is the ring of a cluster that is
// demoting. Ownership is held.
func (t *Table) HoldWhileDemoting(r *ring.Ring) {
	switch demoting := r.Policy.Role == ring.Demoting; {
	case demoting && t.demotionEnds == nil:
		t.demotionEnds = t.HoldSpanning()
	case !demoting && t.demotionEnds != nil:
		t.demotionEnds()
		t.demotionEnds = nil
	}
}

// refused answers r if the cluster's role does not allow it. The retry of an exact command goes on to the log, which
// may have its first reply, and is refused only when it is about to run. Worker only.
func (v *Vnode) refused(r *wire.Request) bool {
	why := v.refusal(r)
	if why == nil || r.Exact && r.Call.Age > 0 {
		return false
	}
	v.env.FailErr(r, why)
	return true
}

// refusal returns why the cluster's role does not allow r; nil if it does.
func (v *Vnode) refusal(r *wire.Request) error {
	if r.Op != wire.OpCommand && r.Op != wire.OpRead {
		return nil
	}
	switch role := v.Role(); {
	case r.Call.Imports() && !v.Passive():
		return errNotStandby
	case role == ring.Primary, r.Call.Imports():
		return nil
	case role == ring.Restoring && r.Call.Flags&wire.CallRestore == 0:
		return errRestoring
	case role == ring.Restoring, r.Op == wire.OpRead, role == ring.Demoting && v.finishes(r):
		return nil
	}
	return errStandby
}

// finishes reports whether the command r can only end work that spans partitions.
func (v *Vnode) finishes(r *wire.Request) bool {
	return forCalls(r) || r.Call.Flags&(wire.CallRestore|wire.CallBatch) == 0 && v.Service.Ends(r.Call.Body)
}

// importRecords runs a wire.ImportCall. The other replicas get all its records, because an earlier try may have
// reached only this one. Worker only.
func (v *Vnode) importRecords(r *wire.Request) {
	writes, err := v.toImport(r.Call.Body)
	var changed []storage.Write
	if err == nil {
		changed, _, err = v.reconcile(writes, nil, FromReplica)
	}
	if err != nil {
		v.refuse(r, err)
		return
	}
	for i := range changed { // a lone node collects only the tombstones that its clock has passed
		v.env.AcceptImported(changed[i].Record.Stamp.Time)
		_ = v.env.Clock.Observe(changed[i].Record.Stamp.Time) // one that is far ahead is stored all the same
	}
	if len(writes) > 0 && r.Spreader != nil {
		r.Spreader.Spread(storage.AppendWrites(nil, writes), nil)
	}
	v.Changed(changed)
	v.Append(changed, v.newCommand(r).durable)
}

// toImport returns the records of an import in key order, with the versions of a key merged. It leaves out those below
// the GC watermark: they have come before, and the tombstone that has replaced one may be gone.
func (v *Vnode) toImport(body []byte) (kept []storage.Write, err error) {
	if err := v.env.Writable("nothing was imported"); err != nil {
		return nil, err
	}
	writes, err := storage.ParseWrites(bytes.Clone(body)) // they outlive the call
	if err != nil {
		return nil, wire.Errorf(wire.BadRequest, "records to import: %v", err)
	}
	slices.SortFunc(writes, func(a, b storage.Write) int { return bytes.Compare(a.Key, b.Key) })
	kept, watermark := writes[:0], v.tooOld(effect)
	if len(v.env.Transfers.Others()) == 0 { // a lone node collects tombstones without a watermark
		watermark = max(watermark, v.env.Config.KeepsFrom())
	}
	for _, w := range writes {
		switch last := len(kept) - 1; {
		case w.Record.Stamp.Time < watermark:
		case last < 0 || !bytes.Equal(kept[last].Key, w.Key):
			kept = append(kept, w)
		default:
			if kept[last].Record, _, err = v.mergeRecord(w.Key, kept[last].Record, w.Record, false); err != nil {
				return nil, err
			}
		}
	}
	return kept, storage.CheckWrites(kept)
}
