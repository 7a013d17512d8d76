package backlog

import (
	"sync"
	"time"
)

// slowWrite is how long a write may take, not counting the round trip, before its Disk is suspected of being the
// bottleneck.
const slowWrite = 50 * time.Millisecond

// Disk is the Window of one commit log, this node's own or a peer's. It counts the writes that this node has sent there,
// and a write has arrived when it is durable.
//
// A link's window cannot do this job, because a peer with a slow disk still receives bytes and answers pings at once. The
// queue then builds up inside that peer, where the sender can neither see nor reorder it. A Disk does not count what other
// nodes write to the same log. Their writes make ours slower, which shrinks this window, so every sender keeps a share.
//
// The zero value is ready, and safe for concurrent use. A nil Disk counts nothing.
type Disk struct {
	Window

	ending sync.Mutex
	ended  int64 // bytes of the writes that have succeeded or failed
}

// Write is a write on its way to a Disk.
type Write struct {
	disk       *Disk // nil if the write is not timed, and a later write's End accounts for its bytes
	end, bytes int64
	began      time.Time
}

// Begin counts a write, whose End must be called. To keep short writes cheap, a write is timed only if it takes the
// total past a multiple of sampleBytes. Its End then also accounts for the untimed writes before it.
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

// End says that w is durable, or has failed. A log is first in, first out, so a durable write shows that all earlier ones
// have left the log's queue, even if a stuck vnode has not answered them. No lock may be held, because End may end the
// waits of commands and call their callbacks.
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

// Limits reports whether d, and not other, is the bottleneck of a write that needs both.
//
// If other is full, it is the bottleneck. Otherwise that is normally the one with the higher Load. But in two cases a low
// Load of the disk is misleading, and the one with fewer free bytes counts:
//
//   - The disk is slow, and a commit has just emptied its window. Going by Load would flood it with all that other has
//     room for.
//   - The disk has carried far less than other, as when a link has just forwarded a burst. Its speed is unknown.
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

// Behind returns the bottleneck of the writes that reach a peer's disk d over link. A write that is still on the link
// counts in both windows, so a slow link makes the disk look full too. The disk is therefore blamed only if the link is
// known to be fast or has not been full, or if much has crossed the link and is not durable yet.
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
