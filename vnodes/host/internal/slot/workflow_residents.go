package slot

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/residents"
)

// This file implements txstate.Residents. They belong to one value of the user's vnode, and end when that is closed.

// residence is the residents of a vnode. Worker only.
type residence struct {
	set   *residents.Set // nil until the first
	sweep *time.Timer    // nil unless a sweep is to come
}

func residentKey(o hidden.Owner) residents.Key {
	return residents.Key{Bucket: o.Bucket, Key: string(o.Key)}
}

func (t workflowHost) TakeResident() txstate.Resident {
	if t.v.residence.set == nil {
		return nil
	}
	return t.v.residence.set.Take(residentKey(t.owner()))
}

func (t workflowHost) KeepResident(r txstate.Resident, bytes int64) bool {
	v := t.command.v
	if v.residence.set == nil {
		v.residence.set = residents.NewSet(v.env.Residents)
	}
	kept := v.residence.set.Put(residentKey(t.owner()), r, bytes)
	v.planSweep()
	return kept
}

// expireResident is for a key that is purged. The next sweep dismisses its resident, since the host's code must not
// wait for an author's.
func (v *Vnode) expireResident(o hidden.Owner) {
	if v.residence.set != nil {
		v.residence.set.Expire(residentKey(o))
	}
}

// planSweep has sweepResidents called, if there are any.
func (v Turn) planSweep() {
	if v.residence.sweep == nil && v.residence.set.Len() > 0 {
		v.residence.sweep = time.AfterFunc(residents.SweepEvery, func() { v.Post(Turn.sweepResidents) })
	}
}

// sweepResidents dismisses those that are idle. A stale vnode is closed only at its next command, which never comes on a
// replica that has lost the lead, so its residents all leave here.
func (v Turn) sweepResidents() {
	v.cancelSweep()
	if v.Stale() {
		v.dismissAllResidents()
		return
	}
	v.dismiss(v.residence.set.Sweep())
	v.planSweep()
}

func (v *Vnode) cancelSweep() {
	if v.residence.sweep != nil {
		v.residence.sweep.Stop()
		v.residence.sweep = nil
	}
}

// dismissAllResidents ends every resident of the vnode.
func (v Turn) dismissAllResidents() {
	if v.residence.set != nil {
		v.cancelSweep()
		v.dismiss(v.residence.set.Clear())
	}
}

// dismiss ends residents, and waits for them, so that their deferred functions do not run beside the partition's next
// command. If one hangs, it is abandoned like a handler whose context has ended. The others have been told by then, and
// are not waited for, since each could take as long.
func (v Turn) dismiss(leaving map[residents.Key]txstate.Resident) {
	ends := make(map[residents.Key]<-chan struct{}, len(leaving))
	for key, r := range leaving {
		ends[key] = r.Dismiss()
	}
	over, cancel := context.WithCancel(v.env.Ctx)
	cancel()
	for key, ended := range ends {
		result := v.callHook(over, "end of a resident workflow", []byte(key.Key), func() error {
			<-ended
			return nil
		})
		if result.Failure != nil && result.Failure.MayRun() {
			return
		}
	}
}
