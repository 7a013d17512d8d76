package wal

import (
	"fmt"
	"runtime"
	"time"

	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

func (l *Log) start() {
	l.work.L = &l.mu
	l.segmentReady.L = &l.mu
	if fsys, real := l.fsys.(vfs.OS); real && !fsys.Off.Has(fastpath.IOUring) {
		l.uring = vfs.OpenRing()
	}
	l.wg.Go(l.write)
}

// write is the writer goroutine: it commits groups and runs their callbacks.
func (l *Log) write() {
	var last *segment
	for groups := l.take(nil); len(groups) > 0; groups = l.take(groups) {
		err := l.Err()
		began, bytes := time.Now(), 0
		for _, g := range groups {
			if last != g.segment && last != nil && err == nil {
				err = last.file.Close()
			}
			last = g.segment
			bytes += len(g.buf)
			if err == nil {
				err = l.commit(g)
			}
			if err != nil {
				err = l.fail(err)
			} else if len(g.buf) > 0 {
				l.durable.Store(uint64(positionOf(g.segment.number, g.offset+int64(len(g.buf)))))
			}
			// Success is acknowledged only here, after the sync. An error sticks, so no write behind a gap succeeds.
			l.acknowledge(g, err)
			g.recycle()
		}
		l.streak.add(bytes, began, time.Now())
	}
}

// take waits for groups to write. It returns none once the log is closed and all are written. written is its last
// result, whose memory it uses again.
func (l *Log) take(written []*group) []*group {
	clear(written)
	// Let the callers just acknowledged run first, so that their next entries join this group.
	runtime.Gosched()
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.groups) == 0 && !l.closed {
		l.work.Wait()
	}
	groups := l.groups
	l.groups = written[:0]
	return groups
}

// If a blocking commit takes less than fastSync, as on tmpfs, it is cheaper than the ring. One
// commit in probeEvery blocks, to measure that.
const (
	fastSync   = 20 * time.Microsecond
	probeEvery = 1024
)

// commit makes the group durable.
func (l *Log) commit(g *group) error {
	if len(g.buf) == 0 {
		return nil
	}
	l.timer.begin(len(g.buf))
	defer l.timer.end()
	by := l.uring
	l.commits++
	if l.blockingTime < fastSync || l.commits%probeEvery == 0 {
		by = nil
		defer func(begun time.Time) { l.blockingTime = time.Since(begun) }(time.Now())
	}
	if err := g.segment.file.Commit(by, g.buf, g.offset); err != nil {
		return fmt.Errorf("commit log: %w", err)
	}
	return nil
}

// fail ends the log, unless it has failed before, and returns the first error.
func (l *Log) fail(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed == nil {
		l.failed = err
		close(l.broken)
		l.log.Error("commit log failed: this node acknowledges no more writes", "err", err)
	}
	l.segmentReady.Broadcast()
	return l.failed
}

// acknowledge runs the group's callbacks.
func (l *Log) acknowledge(g *group, err error) {
	if l.cork != nil {
		l.cork.Hold()
		defer l.cork.Release()
	}
	for _, a := range g.acks {
		if err != nil && a.err == nil {
			a.err = err
		}
		a.done(a.err)
	}
}

func (g *group) recycle() {
	clear(g.acks)
	g.acks = g.acks[:0]
	g.buf = g.buf[:0]
	g.segment = nil
	if cap(g.buf) <= 2*groupBytes {
		freeGroups.Put(g)
	}
}
