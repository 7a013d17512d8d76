package slot

import (
	"bytes"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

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

// importRecords runs a wire.ImportCall. The other replicas get all its records, because an earlier try may have
// reached only this one.
func (v Turn) importRecords(r *wire.Request) {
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
	kept = writes[:0]
	watermark := v.tooOld(effect)
	if len(v.env.Transfers.Others()) == 0 { // a lone node collects tombstones without a watermark
		watermark = max(watermark, v.env.Config.ByService.KeepsFrom(v.Service.Name))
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
