package pressure

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	// All bulk work of a node together gets 1/bulkDivisor of the callers' rate. Without callers the level settles lower,
	// where that is all that the disk can do.
	bulkDivisor = 4
	// An import can fill the memtables before any flush has shown how slow the disk is. It assumes this horizon at least.
	bulkHorizon = 2 * time.Second
	// A chunk waits for the time of at most bulkQueue others of its size, and never so long that its stream times out.
	bulkQueue = 8
	bulkWait  = 5 * time.Second
)

// bulkRate is the rate of all bulk work, if callers get share for each store.
func (v *Valve) bulkRate(share Rate) Rate {
	if share >= Unlimited {
		return Unlimited
	}
	return share * v.stores() / bulkDivisor
}

// WhileCatchingUp is the rate of writes to a store at which a replica gains on them by bulk work, if its disk allows share.
func WhileCatchingUp(share Rate) Rate {
	if share >= Unlimited {
		return Unlimited
	}
	return share / bulkDivisor / 2
}

// TakeBulk reports whether bulk work of some cost may go now, and if so charges it.
func (v *Valve) TakeBulk(share Rate, cost int) bool {
	return v.take(v.bulkRate(share), cost)
}

// TakeBulkCommand is TakeBulk for a command of an import or a restore, which may be logged by consensus.
func (v *Valve) TakeBulkCommand(share Rate, cost int, logged bool) bool {
	if level := v.comingLevel(); level > 0 {
		left := Rate(1 - level)
		share = min(share, v.shareAt(level, bulkHorizon)) * left * left // the last of the room is for callers
	}
	rate := v.bulkRate(share)
	if logged && v.limit > 0 && !v.HasRoomFor(cost) {
		rate = min(rate/2, v.floodRate()) // other leaders write here too
	}
	return v.take(rate, cost)
}

func (v *Valve) take(rate Rate, cost int) bool {
	if rate >= Unlimited {
		return true
	}
	if rate <= 0 { // for one partition; the others keep their time
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	wait := v.bulk.Wait(rate, time.Now())
	if wait > 0 {
		return false
	}
	v.bulk.Charge(cost)
	return true
}

// EndWaits makes AwaitBulk give up instead of waiting, from now on. A node that stops waits for its streams, and a disk
// that has failed never makes room for them.
func (v *Valve) EndWaits() { v.closing.Store(true) }

// AwaitBulk waits until a stream may write a chunk to this disk; false if ctx has ended first, or after EndWaits.
func (v *Valve) AwaitBulk(ctx context.Context, cost int) bool {
	for waited := time.Duration(0); ; waited += Recheck {
		share := v.Share()
		taken := v.TakeBulk(share, cost)
		overdue := waited >= bulkWait || float64(v.bulkRate(share))*waited.Seconds() >= float64(bulkQueue*cost)
		if taken || overdue && share > 0 {
			return true
		}
		if v.closing.Load() {
			return false
		}
		if !system.Sleep(ctx, Recheck) {
			return false
		}
	}
}
