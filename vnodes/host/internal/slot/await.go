package slot

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Followers of a query wait at the leader, or at the only replica, until its reply differs from the one that they
// have. Those of one bucket, key and body share a followedQuery, which is run for all of them:
//
//	due ─its turn→ running ─some have that reply→ idle ─a write to its reads, its time, a new gate or leader→ due
//
// One task runs the due queries of a vnode in turn, as ordinary reads, and ends when none is left. See rerun.go.

const (
	maxWait   = 5 * time.Minute // about; followers are then answered anyway, in case they have gone unnoticed
	maxMissed = 1024            // keys written during one run; after more it is repeated
)

// followedQuery is a query and its followers.
type followedQuery struct {
	id        queryID
	followers map[*follower]struct{}
	ends      time.Time
	timer     *time.Timer // nil before its first run has ended

	due    bool
	runs   int     // that have begun
	digest uint64  // of the last reply
	reads  readSet // of that reply; indexed while the query is idle, and else empty
}

type queryID struct{ bucket, key, body string }

// follower is one wire.OpAwait.
type follower struct {
	to     wire.Replier
	seen   uint64      // the digest of the reply that it has
	joined int         // runs of the query when it came: the replies of those may be older than its own
	stop   func() bool // stops watching its context
}

// followed holds the followed queries of a vnode.
type followed struct {
	count atomic.Int32 // of queries
	ever  atomic.Bool  // there has been one

	mu       sync.Mutex // never held while running a query or replying
	queries  map[queryID]*followedQuery
	byKey    map[uint64]map[*followedQuery]struct{} // idle queries, by the keys of their reads
	scanners map[*followedQuery]struct{}            // idle queries that have read more
	queue    []*followedQuery                       // due ones
	working  bool                                   // the task runs
	running  *followedQuery
	missed   [][]byte // keys written since running began
	closed   bool
}

// AwaitChange answers a wire.OpAwait, at the latest when ctx ends. It does not block.
func (v *Vnode) AwaitChange(ctx context.Context, c *wire.Call, to wire.Replier) {
	if !v.followed.ever.Swap(true) { // appends under way wake nobody; see wakingAfter
		v.Post(func(v *Vnode) { v.Store.Append(nil, func(error) { v.WakeFollowers() }) })
	}
	if !v.join(ctx, queryID{c.Bucket, string(c.Key), string(c.Body)}, &follower{to: to, seen: c.ID}) {
		to.Reply(wire.Moved, v.env.Epoch(), []byte("the vnode has stopped here"))
	}
}

// join adds a follower; false if the vnode has stopped.
func (v *Vnode) join(ctx context.Context, id queryID, w *follower) bool {
	f := &v.followed
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return false
	}
	if f.queries == nil {
		f.queries, f.byKey, f.scanners = map[queryID]*followedQuery{}, map[uint64]map[*followedQuery]struct{}{}, map[*followedQuery]struct{}{}
	}
	q := f.queries[id]
	if q == nil {
		q = &followedQuery{id: id, followers: map[*follower]struct{}{}, ends: time.Now().Add(system.Jitter(maxWait))}
		f.queries[id] = q
		f.count.Add(1)
	}
	q.followers[w], w.joined = struct{}{}, q.runs
	w.stop = context.AfterFunc(ctx, func() {
		if f.leave(q, w) {
			w.to.Reply(wire.Deadline, v.env.Epoch(), []byte("the caller stopped waiting"))
		}
	})
	if q != f.running && (q.runs == 0 || w.seen != q.digest) {
		v.wake(q)
	}
	return true
}

// leave removes w from q; false if it has been answered.
func (f *followed) leave(q *followedQuery, w *follower) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, waits := q.followers[w]
	if delete(q.followers, w); waits && len(q.followers) == 0 {
		f.remove(q)
	}
	return waits
}

// remove forgets a query that has lost its last follower. mu is held.
func (f *followed) remove(q *followedQuery) {
	if f.unindex(q); q.timer != nil {
		q.timer.Stop()
	}
	if q.due {
		f.queue = slices.DeleteFunc(f.queue, func(x *followedQuery) bool { return x == q })
	}
	delete(f.queries, q.id)
	f.count.Add(-1)
}

// index makes writes to reads wake q. mu is held.
func (f *followed) index(q *followedQuery, reads *readSet) {
	q.reads = *reads
	for _, h := range reads.keys {
		if f.byKey[h] == nil {
			f.byKey[h] = map[*followedQuery]struct{}{}
		}
		f.byKey[h][q] = struct{}{}
	}
	if reads.scans() {
		f.scanners[q] = struct{}{}
	}
}

// unindex undoes index. mu is held.
func (f *followed) unindex(q *followedQuery) {
	for _, h := range q.reads.keys {
		if delete(f.byKey[h], q); len(f.byKey[h]) == 0 {
			delete(f.byKey, h)
		}
	}
	delete(f.scanners, q)
	q.reads = readSet{}
}

// wake makes q due. followed.mu is held.
func (v *Vnode) wake(q *followedQuery) {
	f := &v.followed
	if q.due || len(q.followers) == 0 {
		return
	}
	f.unindex(q)
	q.due, f.queue = true, append(f.queue, q)
	f.working = f.working || v.env.Tasks.Go(v.runDue) // else the node is stopping, and so is the worker
}

// Followed reports whether any query is followed.
func (v *Vnode) Followed() bool { return v.followed.count.Load() > 0 }

// Awaiting counts the followers that wait here.
func (v *Vnode) Awaiting() (n int) {
	v.followed.mu.Lock()
	defer v.followed.mu.Unlock()
	for _, q := range v.followed.queries {
		n += len(q.followers)
	}
	return n
}

// WakeFollowers has all followed queries run again. It does not block.
func (v *Vnode) WakeFollowers() {
	v.followed.mu.Lock()
	defer v.followed.mu.Unlock()
	for _, q := range v.followed.queries {
		v.wake(q)
	}
}

// Committed wakes the queries that depend on writes, which exact queries see from now on. It does not block.
func (v *Vnode) Committed(writes Overlay) {
	v.followed.mu.Lock()
	defer v.followed.mu.Unlock()
	for i := range writes {
		v.written(writes[i].Key())
	}
}

// wakingAfter is Committed for the only replica: it returns the callback for appending writes, which queries see once
// they are durable.
func (v *Vnode) wakingAfter(writes []storage.Write, done func(error)) func(error) {
	keys := make([][]byte, len(writes))
	for i := range writes {
		keys[i] = bytes.Clone(writes[i].Key)
	}
	return func(err error) {
		v.followed.mu.Lock()
		for _, key := range keys {
			v.written(key)
		}
		v.followed.mu.Unlock()
		done(err)
	}
}

// written wakes the queries that depend on key, which must not change afterwards. followed.mu is held.
func (v *Vnode) written(key []byte) {
	f := &v.followed
	for q := range f.byKey[hashKey(key)] {
		v.wake(q)
	}
	for q := range f.scanners {
		if q.reads.scanned(key) {
			v.wake(q)
		}
	}
	switch {
	case f.running == nil:
	case len(f.missed) < maxMissed:
		f.missed = append(f.missed, key)
	default:
		v.wake(f.running)
	}
}
