package backlog

import (
	"sync"
	"time"
)

// slowWrite is the time for a write, besides the round trip, from which a Disk may be what is scarce.
const slowWrite = 50 * time.Millisecond

// Disk is the Window of the writes that this node has asked one commit log for, its own or a peer's. They have arrived
// when they are durable. It leaves out what other nodes write there: that shows as delay, and each keeps a share.
//
// The zero value is ready, and safe for concurrent use. A nil Disk counts nothing.
type Disk struct {
	Window

	ending sync.Mutex
	ended  int64 // bytes of the writes that have succeeded or failed
}

// Write is a write on its way to a Disk.
type Write struct {
	disk       *Disk // nil if a later write reports for this one
	end, bytes int64
	began      time.Time
}

// Begin counts a write. Its End must follow. Of short writes only one in each sampleBytes reports, for all of them.
func (d *Disk) Begin(bytes int) Write {
	if d == nil || bytes == 0 {
		return Write{}
	}
	end := d.Queue(bytes)
	steps := end/sampleBytes - (end-int64(bytes))/sampleBytes
	if steps == 0 {
		return Write{}
	}
	return Write{d, end, steps * sampleBytes, time.Now()}
}

// End says that w is durable, or has failed. A log is first in, first out, so the writes before a durable one no longer
// wait for it, even if a stuck vnode has not answered them. No lock may be held: waiting commands may get their turn.
func (w Write) End(durable bool) {
	d := w.disk
	if d == nil {
		return
	}
	d.ending.Lock()
	d.ended += w.bytes
	end := d.ended
	if durable {
		end = max(end, w.end)
		d.lag.Store(max(int64(time.Since(w.began)), d.lag.Load()*3/4))
	}
	d.advance(end)
	d.ending.Unlock()
	d.offerRoom()
}

// Limits reports whether d limits a write that also needs another window. A slow disk does so even when a commit has
// just emptied it, or it would be sent all that the other has room for. So does one that has carried far less than the
// other, such as a link that has just forwarded a burst.
func (d *Disk) Limits(other *Window) bool {
	if !other.HasRoom() {
		return false
	}
	slow := time.Duration(d.lag.Load()-d.trip.Load()) > slowWrite
	untried := other.size() > 4*d.size()
	if slow || untried {
		return d.size()-d.Backlog() < other.size()-other.Backlog()
	}
	return d.Load() > other.Load()
}

// Behind returns the window that limits the writes which reach d over a link. Those on the link count in both, so d is
// to blame only if the link is quick, or much has crossed it.
func (d *Disk) Behind(link *Window) *Window {
	if !d.Limits(link) {
		return link
	}
	quick := link.timeFor(link.size()) < link.Period()/2
	if quick || d.Backlog()-link.Backlog() >= Small/2 {
		return &d.Window
	}
	return link
}
