package slot

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// One clock that was wrong leaves records stamped in the future. No clock follows them. A
// write that replaces one is stamped just above it and flagged, so that replicas accept it
// while they still refuse a coordinator whose own clock is ahead.

// lowest is what a write's stamp must exceed: the record that it replaces, what another
// replica is known to hold, and the GC watermark.
func (v *Vnode) lowest(have vnodes.Stamp, above uint64) vnodes.Stamp {
	have.Time = max(have.Time, above, v.tooOld(newWrite))
	return have
}

// ahead reports whether one of the writes is stamped later than the cluster's time. While stamps have a lead
// all are, since a replica may not know of it yet.
func (v *Vnode) ahead(writes []storage.Write) bool {
	now := clock.Time(v.env.Now())
	for i := range writes {
		if writes[i].Record.Stamp.Time > now {
			return true
		}
	}
	return false
}

// Retract implements wire.Written. It is called when the other replicas refuse the command's
// stamps because this node's clock is ahead. The writes that are still current here are
// restamped just above what they replaced, so that they hide neither later writes nor a retry
// through another coordinator.
func (x *running) Retract() {
	x.v.Post(func(v Turn) { v.retract(x.tx.writes, x.tx.replaced) })
}

// retract does the work of Retract.
func (v Turn) retract(writes []storage.Write, replaced []vnodes.Stamp) {
	var changed []storage.Write
	for i, w := range writes {
		have, ok, err := v.Store.Latest(w.Key)
		if err != nil || !ok || have.Stamp != w.Record.Stamp {
			continue // a newer write has come meanwhile
		}
		w.Record.Stamp.Time = v.lowest(replaced[i], 0).Time + 1
		changed = append(changed, w)
	}
	v.Append(changed, func(err error) {
		if err != nil {
			v.env.Log.Warn("cannot restamp writes that are ahead of the other clocks", "partition", v.ID.Partition, "items", len(changed), "err", err)
		}
	})
}

// stamp issues a stamp for what the command writes in the place of have.
func (x *running) stamp(have vnodes.Stamp) (vnodes.Stamp, error) {
	if x.tx.log != nil {
		x.tx.log.Time++
		return x.v.env.Stamps.At(max(x.tx.log.Time, have.Time+1), x.r.Call.ID), nil
	}
	return x.v.stamp(x.v.lowest(have, x.r.Above), x.r.Call.ID)
}

var errLeadUnknown = wire.Errorf(wire.Unavailable, "the owner is down, and its fallback's clock was set back: start most members")

// stamp issues a stamp newer than have.
func (v *Vnode) stamp(have vnodes.Stamp, id uint64) (vnodes.Stamp, error) {
	have.Time = max(have.Time, v.env.Overtake(v.ID.Fallback != ""))
	switch {
	case v.ID.Fallback != "" && v.env.MayLackLead(): // it cannot see the owner's record, which would hide this write
		return vnodes.Stamp{}, errLeadUnknown
	case v.ID.Fallback != "":
		return v.env.Stamps.Fallback(have, id)
	case v.Service.Replicas(v.env.Rings.Ring()) == 1:
		return v.env.Stamps.Sole(have, id)
	}
	return v.env.Stamps.Replicated(have, id)
}
