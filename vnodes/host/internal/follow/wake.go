package follow

import (
	"bytes"
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/host/internal/readset"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// index makes writes to reads wake q. mu is held.
func (f *Queries) index(q *query, reads *readset.Set) {
	q.reads = *reads
	for _, h := range reads.Keys {
		if f.byKey[h] == nil {
			f.byKey[h] = map[*query]struct{}{}
		}
		f.byKey[h][q] = struct{}{}
	}
	if reads.Scans() {
		f.scanners[q] = struct{}{}
	}
}

// unindex undoes index. mu is held.
func (f *Queries) unindex(q *query) {
	for _, h := range q.reads.Keys {
		delete(f.byKey[h], q)
		if len(f.byKey[h]) == 0 {
			delete(f.byKey, h)
		}
	}
	delete(f.scanners, q)
	q.reads = readset.Set{}
}

// wake makes q due. mu is held.
func (f *Queries) wake(q *query) {
	if q.due || len(q.subscribers) == 0 {
		return
	}
	f.unindex(q)
	q.due = true
	if !f.running[q] {
		f.queue = append(f.queue, q)
		f.work()
	}
}

// work has the task begin the queries of the queue. mu is held.
func (f *Queries) work() {
	if !f.working && len(f.queue) > 0 && len(f.running) < maxRunning {
		f.working = f.env.Tasks.Go(f.runDue) // fails only when the node stops, and stop then answers all
	}
}

// WakeAll has all followed queries run again. It does not block.
func (f *Queries) WakeAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, q := range f.queries {
		f.wake(q)
	}
}

// Committed wakes the queries that depend on writes, which exact queries see from now on. It does not block.
func (f *Queries) Committed(writes overlay.Overlay) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range writes {
		if len(f.byKey)+len(f.scanners)+len(f.running) == 0 { // none follows, or all are due
			return
		}
		f.written(writes[i].Key())
	}
}

// wakeWhenDurable wraps the done of writes that no log commits. Queries see those once they are durable.
func (f *Queries) wakeWhenDurable(writes []storage.Write, done func(error)) func(error) {
	if !f.ever.Load() || !f.v.BypassesLog() {
		return done
	}
	keys := make([][]byte, len(writes))
	for i := range writes {
		keys[i] = bytes.Clone(writes[i].Key)
	}
	return func(err error) {
		f.mu.Lock()
		for _, key := range keys {
			f.written(key)
		}
		f.mu.Unlock()
		done(err)
	}
}

// written wakes the queries that depend on key, which must not change afterwards. mu is held.
func (f *Queries) written(key []byte) {
	for q := range f.byKey[readset.HashKey(key)] {
		f.wake(q)
	}
	for q := range f.scanners {
		if q.reads.Scanned(key) {
			f.wake(q)
		}
	}
	for q := range f.running {
		if len(q.missed) < maxMissed {
			q.missed = append(q.missed, key)
		} else {
			f.wake(q)
		}
	}
}

// wakeInTime sets the timer of an idle query. mu is held.
func (f *Queries) wakeInTime(q *query) {
	wait := time.Until(q.ends)
	if !q.reads.Until.IsZero() {
		wait = min(wait, q.reads.Until.Sub(f.env.Now()))
	}
	wait = max(wait, time.Millisecond)
	if q.timer != nil {
		q.timer.Reset(wait)
		return
	}
	q.timer = time.AfterFunc(wait, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.wake(q)
	})
}
