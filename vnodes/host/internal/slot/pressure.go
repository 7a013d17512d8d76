package slot

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/pressure"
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
	// diskPatience is the longest wait. A queue takes no more when its first request has waited for half of that.
	diskPatience = time.Second
	// With crowd requests waiting at the node, that time is crowdPatience. They would use up the requests that a
	// connection may have under way, and reads would be refused.
	crowd         = 512
	crowdPatience = 50 * time.Millisecond
	// With coldInbox messages in the inbox while reads miss the page cache, the disk's reads are what is scarce.
	coldInbox = 16
	// pacedStep is the bytes after which a step or a delivery begins no further call, while writes are paced.
	pacedStep = 16 << 10

	diskBehind = "the disks of this partition cannot keep up with the writes, so this one was not run: try again later, and write more slowly; " +
		"ringcore cluster status names the nodes"
)

// diskQueues is the writes of a vnode that wait for the disk. Worker only.
type diskQueues struct {
	queues   [writeClasses][]waitingWrite
	buckets  [bulkWrite]pressure.Bucket
	waiting  int           // in all queues
	dequeued *wire.Request // it has waited, and is being handled again
	timer    *time.Timer   // calls releaseWrites
	swept    time.Time     // by refuseOverdue
	due      bool          // the timer is set, or releaseWrites is in the inbox
}

type waitingWrite struct {
	r            *wire.Request
	since, until time.Time
}

func (v *Vnode) classOf(r *wire.Request) writeClass {
	switch {
	case r.Op == wire.OpEffect:
		return replicaWrite
	case isBulk(r):
		return bulkWrite
	case forCalls(r), v.endsTransaction(r):
		return finishingWrite
	}
	return callerWrite
}

func isBulk(r *wire.Request) bool {
	return r.Call.Flags&wire.CallRestore != 0 || r.Call.Flags&pressure.BulkBatch == pressure.BulkBatch
}

func (v *Vnode) endsTransaction(r *wire.Request) bool {
	ordinary := r.Op == wire.OpCommand && r.Call.Flags&(wire.CallBatch|wire.CallRestore) == 0 && !forCalls(r)
	return ordinary && v.Service.Ends(r.Call.Body)
}

// mustRun reports whether a refusal would do harm: that of a retry leaves its caller with "maybe", and that of a
// transaction's end leaves keys locked.
func (v *Vnode) mustRun(r *wire.Request) bool { return r.Call.Age > 0 || v.endsTransaction(r) }

// BeginsWork reports whether the command r is new work, which may be refused without harm.
func (v *Vnode) BeginsWork(r *wire.Request) bool { return !v.mustRun(r) && !forCalls(r) }

// readsAreScarce reports whether the inbox grows because commands wait for reads of the disk.
func (v *Vnode) readsAreScarce() bool {
	return v.queued.Load() > coldInbox && v.env.Disk != nil && v.env.Disk.ReadsWait()
}

// paceWrite reports whether r, which has been admitted, may run now. If not, it is queued or answered. Worker only.
func (v *Vnode) paceWrite(r *wire.Request) bool {
	d := &v.disk
	if r.Op != wire.OpCommand && r.Op != wire.OpEffect {
		return true
	}
	scarce := r.Op == wire.OpCommand && v.readsAreScarce()
	unpaced := d.waiting == 0 && !scarce && !isBulk(r) && v.isOpenFor(r)
	if unpaced || r == d.dequeued {
		return true
	}
	class, now := v.classOf(r), time.Now()
	if len(d.queues[class]) == 0 && !scarce {
		wait := v.claimDisk(class, r, now)
		if wait == 0 {
			return true
		}
	}
	if v.queueIsFull(class, r, now) {
		v.refuseForDisk(r)
		return false
	}
	w := waitingWrite{r, now, now.Add(patienceOf(r, now))}
	if v.mustRun(r) {
		endBy(d.queues[class], w.until) // it must not overtake them
	}
	d.queues[class] = append(d.queues[class], w)
	v.countWaiting(1)
	v.env.Valve.Delayed.Add(1)
	v.releaseAfter(0)
	return false
}

// endBy has no write of a queue wait beyond t.
func endBy(queue []waitingWrite, t time.Time) {
	for i := range queue {
		if queue[i].until.After(t) {
			queue[i].until = t
		}
	}
}

// queueIsFull reports whether r is refused without a wait. Worker only.
func (v *Vnode) queueIsFull(class writeClass, r *wire.Request, now time.Time) bool {
	queue := v.disk.queues[class]
	switch {
	case len(queue) >= inboxSize:
		return true
	case len(queue) == 0, class != callerWrite, v.mustRun(r):
		return false
	case v.env.Valve.Waiting.Load() >= crowd:
		return now.Sub(queue[0].since) > crowdPatience
	}
	return now.Sub(queue[0].since) > patienceOf(r, now)/2
}

// patienceOf is how long r may wait. Half of its time is kept for the commit.
func patienceOf(r *wire.Request, now time.Time) time.Duration {
	if r.Deadline.IsZero() {
		return diskPatience
	}
	return min(diskPatience, r.Deadline.Sub(now)/2)
}

func (v *Vnode) refuseForDisk(r *wire.Request) {
	v.env.Valve.Refused.Add(1)
	v.env.Fail(r, wire.Overload, diskBehind)
}

// releaseAfter has the worker call releaseWrites, unless it is about to. Worker only.
func (v *Vnode) releaseAfter(wait time.Duration) {
	d := &v.disk
	switch {
	case d.due:
	case wait == 0:
		v.Post((*Vnode).releaseWrites)
	case d.timer == nil:
		d.timer = time.AfterFunc(wait, func() { v.Post((*Vnode).releaseWrites) })
	default:
		d.timer.Reset(wait)
	}
	d.due = true
}

// releaseWrites gives each queue a turn. Worker only.
func (v *Vnode) releaseWrites() {
	wait := pressure.Recheck
	for class := range writeClasses {
		wait = min(wait, v.releaseQueue(class))
	}
	v.refuseOverdue()
	v.disk.due = false
	if v.disk.waiting > 0 {
		v.releaseAfter(wait)
	}
}

// releaseQueue runs the writes whose turn has come, and refuses those that have waited too long. It returns when to go
// on. Worker only.
func (v *Vnode) releaseQueue(class writeClass) time.Duration {
	d := &v.disk
	began := time.Now()
	for len(d.queues[class]) > 0 {
		w, now := d.queues[class][0], time.Now()
		if now.Sub(began) > shortTurn {
			return 0
		}
		overdue := now.After(w.until)
		if !overdue {
			wait := v.claimDisk(class, w.r, now)
			if wait > 0 {
				return wait
			}
		}
		v.dequeueWrite(class)
		if overdue && (!v.mustRun(w.r) || v.wouldBlock(w.r)) {
			v.refuseForDisk(w.r)
			continue
		}
		d.dequeued = w.r
		v.handle(w.r)
		d.dequeued = nil
	}
	d.queues[class] = nil
	return pressure.Recheck
}

// refuseOverdue answers the writes that have less time than those before them, and have used it up. Worker only.
func (v *Vnode) refuseOverdue() {
	d, now := &v.disk, time.Now()
	if now.Sub(d.swept) < pressure.Recheck/2 {
		return
	}
	d.swept = now
	for class := range writeClasses {
		d.queues[class] = slices.DeleteFunc(d.queues[class], func(w waitingWrite) bool {
			if !now.After(w.until) || v.mustRun(w.r) {
				return false
			}
			v.countWaiting(-1)
			v.refuseForDisk(w.r)
			return true
		})
	}
}

func (v *Vnode) countWaiting(change int) {
	v.disk.waiting += change
	v.env.Valve.Waiting.Add(int64(change))
}

func (v *Vnode) dequeueWrite(class writeClass) *wire.Request {
	d := &v.disk
	r := d.queues[class][0].r
	d.queues[class][0] = waitingWrite{}
	d.queues[class] = d.queues[class][1:]
	v.countWaiting(-1)
	return r
}

// handleFirst handles requests that are older than all that wait for the disk, and keeps that order. Worker only.
func (v *Vnode) handleFirst(requests []*wire.Request) {
	if len(requests) == 0 {
		return
	}
	later := v.disk.queues
	clear(v.disk.queues[:])
	for _, r := range requests {
		v.noteProgress() // together they may take longer than stuckAfter
		v.handle(r)
	}
	for class, queue := range later {
		v.disk.queues[class] = append(v.disk.queues[class], queue...)
	}
}

// answerWaitingWrites refuses what waits for the disk: the worker ends.
func (v *Vnode) answerWaitingWrites() {
	if v.disk.timer != nil {
		v.disk.timer.Stop()
	}
	for class := range writeClasses {
		for len(v.disk.queues[class]) > 0 {
			v.refuseStopped(v.dequeueWrite(class))
		}
	}
}
