package hints

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// While a node is paused or disconnected, a fallback may take writes for its slots with one
// replica. The node finds out before it answers with old values:
//
//   - after a pause (SIGSTOP, a suspended machine) its heartbeat is late, which every
//     request for such a slot checks. A fallback starts only after the owner was silent for
//     leaseTimeout, which is longer than absentAfter;
//   - after a network partition, members that know of a lease flag each request that they
//     forward (FlagHeld), and tell the owner as soon as they reach it (OpHolds).
//
// The slots are then in doubt: they wait, as after a restart, until the members are polled.

const (
	beatEvery   = 100 * time.Millisecond
	absentAfter = 400 * time.Millisecond // after a longer pause a fallback may have taken over
)

// watchPauses beats until Close.
func (hw *waiter) watchPauses() {
	for system.Sleep(hw.Ctx, system.UntilTick(beatEvery)) {
		hw.beat()
	}
}

// beat records that this node is running. After a pause it first puts the slots with one
// replica in doubt.
func (hw *waiter) beat() {
	hw.beatMu.Lock()
	defer hw.beatMu.Unlock()
	now := time.Since(hw.started)
	if gap := now - time.Duration(hw.beaten.Load()); gap > absentAfter {
		if gap < now { // the first beat is late after every resize
			hw.Log.Info("this node did not run for a while; it asks the others whether they have stood in for it", "elapsed", gap)
		}
		hw.doubt(hw.soleSlots())
	}
	up := int32(0)
	for _, node := range hw.Transfers.Others() {
		if hw.Config.Up(node) {
			up++
		}
	}
	hw.upBefore.Store(up)
	hw.beaten.Store(int64(now))
}

// CheckRequest puts r's slot in doubt if this node was paused, or r's sender knows of a lease
// on it.
func (hw *waiter) CheckRequest(svc *service.Service, r *wire.Request) {
	if r.Flags&wire.FlagFallback != 0 || !svc.ReadsOneSlot(hw.Rings.Ring()) {
		return
	}
	hw.CheckPause()
	if r.Flags&wire.FlagHeld != 0 {
		hw.doubt([]service.VnodeID{{Service: svc.ID, Partition: ring.Partition(r.Partition)}})
	}
}

// CheckPause beats if the heartbeat is late.
func (hw *waiter) CheckPause() {
	if time.Since(hw.started)-time.Duration(hw.beaten.Load()) > absentAfter {
		hw.beat()
	}
}

// doubt makes those of the slots that are this node's and have one replica wait for a poll of
// the members.
func (hw *waiter) doubt(ids []service.VnodeID) {
	var inDoubt []service.VnodeID
	hw.mu.Lock()
	hw.doubts++
	for _, id := range ids {
		svc := hw.Services[id.Service]
		r := hw.slots.Ring()
		if !svc.ReadsOneSlot(r) || r.Place(id.Partition, hw.Node) != 0 {
			continue
		}
		w := hw.waits[id]
		if w.since == 0 {
			w.begun = time.Now()
		}
		w.since = hw.doubts
		w.up = max(w.up, int(hw.upBefore.Load()))
		hw.setWait(id, w)
		inDoubt = append(inDoubt, id)
	}
	hw.mu.Unlock()
	for _, id := range inDoubt {
		if v := hw.slots.Get(hw.Services[id.Service], id.Partition); v != nil {
			v.Doubt()
		}
	}
	if len(inDoubt) > 0 {
		hw.AskAgain()
	}
}

// soleSlots are the slots of services with one replica, whoever has them.
func (hw *waiter) soleSlots() (ids []service.VnodeID) {
	r := hw.Rings.Ring()
	for _, svc := range hw.Services {
		if !svc.ReadsOneSlot(r) {
			continue
		}
		for p := range svc.Partitions {
			ids = append(ids, svc.Slot(ring.Partition(p)))
		}
	}
	return ids
}
