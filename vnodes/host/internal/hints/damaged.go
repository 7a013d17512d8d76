package hints

import (
	"errors"
	"math"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Damaged hints cannot be delivered, and would be kept for ever. With several replicas that is needless: each of their
// writes is in a slot too, from where anti-entropy spreads it. So what can still be read goes into a new file, and is
// delivered as usual. With one replica the hints are the only copy, and that takes --accept-loss. A missing or
// old file counts as damaged.

func (fb *fallbacks) isOnlyCopy(v *slot.Vnode) bool { return v.Service.ReadsOneSlot(fb.Rings.Ring()) }

// needsSalvage reports whether v's file is damaged, and its unreadable part may be given up.
func (fb *fallbacks) needsSalvage(v *slot.Vnode) bool {
	return fb.Disk != nil && fb.Faults.Has(v.Store.Name) && (!fb.isOnlyCopy(v) || fb.Config.AcceptLoss)
}

// shutDown closes a fallback's gate for good, and stops its worker.
func shutDown(v *slot.Vnode) {
	v.Do(func(v slot.Turn) { v.SetGate(slot.Gate{Phase: admission.Gone, Gen: math.MaxUint64}) })
	v.Stop()
}

// quarantine moves v's file aside, and replaces v by an empty fallback under the same lease. If it fails, v stays listed
// although it is shut down, and the next job must call quarantine again.
func (fb *fallbacks) quarantine(v *slot.Vnode) error {
	name := v.Store.Name
	shutDown(v)
	damaged, err := fb.Disk.Quarantine(name)
	if err == nil && !fb.Disk.HasQuarantined(name) { // the file is missing, so no salvage follows
		err = fb.Disk.ReleaseLog(damaged)
	}
	if err != nil {
		return err
	}
	fb.Faults.Clear(name)
	next := fb.slots.StartFallback(v.Service, v.ID, func() *slot.Vnode { return fb.Get(v.ID) })
	fb.mu.Lock()
	fb.hints[v.ID] = next
	fb.mu.Unlock()
	return nil
}

// salvage merges the readable records of v's quarantined file into v, if there is one. That file stays until v has taken
// them all, also through a restart.
func (fb *fallbacks) salvage(v *slot.Vnode) error {
	name := v.Store.Name
	if fb.Disk == nil || !fb.Disk.HasQuarantined(name) {
		return nil
	}
	damaged := fb.Disk.FindQuarantined(name)
	var unreadable, refused error
	if !damaged.IsForeign(fb.Identity(v.Service, v.ID.Partition, v.ID.Fallback)) {
		unreadable = fb.Disk.Salvage(damaged, func(writes []storage.Write) error {
			refused = v.MergeFrom(slot.FromHints, writes)
			return refused
		})
	}
	if refused != nil {
		return refused
	}
	fb.Log.Warn("damaged hints were replaced by those that can still be read", "file", name, "err", unreadable)
	return errors.Join(fb.Disk.ReleaseLog(damaged), fb.Disk.RemoveQuarantined(name))
}
