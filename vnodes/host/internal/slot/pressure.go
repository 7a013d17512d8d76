package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/diskqueue"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// While a disk is behind, writes wait in queues beside the inbox, before they run. The worker goes on with reads and
// with the messages of the log. A write that has waited too long is answered with overload, and has done nothing.

const (
	// With coldInbox messages in the inbox while reads miss the page cache, the disk's reads are what is scarce.
	coldInbox = 16

	diskBehind = "the disks of this partition cannot keep up with the writes, so this one was not run: try again later, and write more slowly; " +
		"ringcore cluster status names the nodes"
)

// readsAreScarce reports whether the inbox grows because commands wait for reads of the disk.
func (v *Vnode) readsAreScarce() bool {
	return v.inbox.Outstanding() > coldInbox && v.env.Disk != nil && v.env.Disk.ReadsWait()
}

// passDisk is the stage at which a write waits while a disk is behind.
func (v Turn) passDisk(r *wire.Request) (goesOn bool) {
	if r.Op != wire.OpCommand && r.Op != wire.OpEffect {
		return true
	}
	scarce := r.Op == wire.OpCommand && v.readsAreScarce()
	unpaced := v.waiting.Empty() && !scarce && r.Ticket().Class != waiting.Bulk && v.rates.IsOpenFor(r)
	if unpaced || v.waiting.HasWaited(r) {
		return true
	}
	class, now := diskqueue.ClassOf(r), time.Now()
	if !v.waiting.Has(class) && !scarce {
		wait := v.claimDisk(class, r, now)
		if wait == 0 {
			return true
		}
	}
	if class == diskqueue.Callers && !scarce {
		passes := !v.waiting.MayShareKey(r) && v.rates.PassModest(r, int(v.links.sizes.Expected(r)), v.replicaSet(), now)
		if passes {
			return true
		}
	}
	queued := v.waiting.Add(class, r, now)
	if !queued {
		v.refuseForDisk(r)
	}
	return false
}

func (v *Vnode) refuseForDisk(r *wire.Request) {
	v.env.Valve.Refused.Add(1)
	v.env.Fail(r, wire.Overload, diskBehind)
}

// releaseWrites calls releaseQueue for each queue.
func (v Turn) releaseWrites() {
	wait := pressure.Recheck
	for class := range diskqueue.Classes {
		wait = min(wait, v.releaseQueue(class))
	}
	v.waiting.DropOverdue(time.Now(), v.refuseForDisk)
	v.waiting.WakeAgain(wait)
}

// releaseQueue runs the writes that the disks have room for, and refuses those that have waited too long. It returns when to go
// on.
func (v Turn) releaseQueue(class diskqueue.Class) time.Duration {
	began := time.Now()
	for v.waiting.Has(class) {
		w, now := v.waiting.First(class), time.Now()
		if now.Sub(began) > shortTurn {
			return 0
		}
		overdue := now.After(w.Until)
		if !overdue {
			if v.pathIsFull(w.Request) {
				return pressure.Recheck
			}
			wait := v.claimDisk(class, w.Request, now)
			if wait > 0 {
				return wait
			}
		}
		runs := !overdue || w.Request.Ticket().MustRun() && !v.rates.WouldBlock(w.Request)
		if runs {
			v.waiting.Pop(class, v.handle)
		} else {
			v.waiting.Pop(class, v.refuseForDisk)
		}
	}
	return pressure.Recheck
}

// pathIsFull reports whether r has lost its room in a commit log or link while it waited here. The end of a flush would
// otherwise release all queues into them at once.
func (v *Vnode) pathIsFull(r *wire.Request) bool {
	return v.mayWaitForLinks(r) && !v.pathOf(r).Bottleneck().HasRoom()
}

// claimDisk returns 0 if r may run now. Otherwise it returns when to ask again.
func (v Turn) claimDisk(class diskqueue.Class, r *wire.Request, now time.Time) time.Duration {
	var log diskqueue.Replication
	if r.Exact {
		log = v.JoinLog().Replication()
	}
	switch {
	case r.Exact && !log.Leads: // r is only redirected
		return 0
	case v.rates.WouldBlock(r):
		return pressure.Recheck
	case class == diskqueue.Replicas:
		return 0
	case class == diskqueue.Finishing && !v.May(admission.Backlog): // a backup waits for these, and lets no others begin
		return 0
	}
	return v.rates.Claim(class, r, v.replicaSet(), &log, now)
}

// replicaSet returns the configuration of the slot's replicas; nil if it has none.
func (v *Vnode) replicaSet() *consensus.Config {
	if voting := v.Gate().Voting; voting != nil {
		return &voting.Config
	}
	return nil
}

// chargeDisk accounts for what a command has written.
func (v Turn) chargeDisk(r *wire.Request, writes []storage.Write) {
	v.rates.Note(r, writes)
	v.links.sizes.Note(r, writes)
}
