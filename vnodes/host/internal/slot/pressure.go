package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// While a disk is behind, writes wait in queues beside the inbox, before they run. The worker goes on with reads and
// with the messages of the log. A write whose turn does not come is answered with overload, and has done nothing.

// writeClass says in which queue a request waits.
type writeClass uint8

const (
	callerWrite    writeClass = iota
	finishingWrite            // deferred calls, and the ends of transactions: work that was accepted earlier
	bulkWrite                 // imports and restores
	replicaWrite              // effects: their coordinator has paced them, so they wait only for memory
	writeClasses
)

const (
	// With coldInbox messages in the inbox while reads miss the page cache, the disk's reads are what is scarce.
	coldInbox = 16
	// pacedStep is the bytes after which a step or a delivery begins no further call, while writes are paced.
	pacedStep = 16 << 10

	diskBehind = "the disks of this partition cannot keep up with the writes, so this one was not run: try again later, and write more slowly; " +
		"ringcore cluster status names the nodes"
)

func classOf(r *wire.Request) writeClass {
	switch r.Ticket.Class {
	case waiting.Upkeep:
		return replicaWrite
	case waiting.Bulk:
		return bulkWrite
	case waiting.Deferred, waiting.Ending:
		return finishingWrite
	}
	return callerWrite
}

// readsAreScarce reports whether the inbox grows because commands wait for reads of the disk.
func (v *Vnode) readsAreScarce() bool {
	return v.inbox.outstanding() > coldInbox && v.env.Disk != nil && v.env.Disk.ReadsWait()
}

// paceWrite reports whether r, which has been admitted, may run now. If not, it is queued or answered. Worker only.
func (v *Vnode) paceWrite(r *wire.Request) bool {
	if r.Op != wire.OpCommand && r.Op != wire.OpEffect {
		return true
	}
	scarce := r.Op == wire.OpCommand && v.readsAreScarce()
	unpaced := v.waiting.empty() && !scarce && r.Ticket.Class != waiting.Bulk && v.rates.isOpenFor(r)
	if unpaced || v.waiting.hasWaited(r) {
		return true
	}
	class, now := classOf(r), time.Now()
	if !v.waiting.has(class) && !scarce {
		wait := v.claimDisk(class, r, now)
		if wait == 0 {
			return true
		}
	}
	if class == callerWrite && !scarce {
		passes := v.passQueue(r, now)
		if passes {
			return true
		}
	}
	queued := v.waiting.add(class, r, now)
	if !queued {
		v.refuseForDisk(r)
	}
	return false
}

func (v *Vnode) refuseForDisk(r *wire.Request) {
	v.env.Valve.Refused.Add(1)
	v.env.Fail(r, wire.Overload, diskBehind)
}

// releaseWrites gives each queue a turn. Worker only.
func (v *Vnode) releaseWrites() {
	wait := pressure.Recheck
	for class := range writeClasses {
		wait = min(wait, v.releaseQueue(class))
	}
	v.waiting.dropOverdue(time.Now(), v.refuseForDisk)
	v.waiting.wakeAgain(wait)
}

// releaseQueue runs the writes whose turn has come, and refuses those that have waited too long. It returns when to go
// on. Worker only.
func (v *Vnode) releaseQueue(class writeClass) time.Duration {
	began := time.Now()
	for v.waiting.has(class) {
		w, now := v.waiting.first(class), time.Now()
		if now.Sub(began) > shortTurn {
			return 0
		}
		overdue := now.After(w.until)
		if !overdue {
			if v.pathIsFull(w.r) {
				return pressure.Recheck
			}
			wait := v.claimDisk(class, w.r, now)
			if wait > 0 {
				return wait
			}
		}
		runs := !overdue || w.r.Ticket.MustRun() && !v.rates.wouldBlock(w.r)
		if runs {
			v.waiting.pop(class, v.handle)
		} else {
			v.waiting.pop(class, v.refuseForDisk)
		}
	}
	return pressure.Recheck
}

// pathIsFull reports whether r has lost its room in a commit log or link while it waited here. The end of a flush would
// otherwise release all queues into them at once.
func (v *Vnode) pathIsFull(r *wire.Request) bool {
	return v.mayWaitForLinks(r) && !v.pathOf(r).Bottleneck().HasRoom()
}

// claimDisk returns 0 if r may run now. Otherwise it returns when to ask again. Worker only.
func (v *Vnode) claimDisk(class writeClass, r *wire.Request, now time.Time) time.Duration {
	var log Replication
	if r.Exact {
		log = v.JoinLog().Replication()
	}
	switch {
	case r.Exact && !log.Leads: // r is only redirected
		return 0
	case v.rates.wouldBlock(r):
		return pressure.Recheck
	case class == replicaWrite:
		return 0
	case class == finishingWrite && !v.May(admission.Backlog): // a backup waits for these, and lets no others begin
		return 0
	}
	return v.rates.claim(class, r, v.Gate().Voting, &log, now)
}

// chargeDisk accounts for what a command has written. Worker only.
func (v *Vnode) chargeDisk(r *wire.Request, writes []storage.Write) {
	cost := costOf(writes)
	v.rates.usualCost = max(cost, v.rates.usualCost-cost)
	if !v.rates.isOpenFor(r) {
		v.rates.charge(classOf(r), cost)
	}
}
