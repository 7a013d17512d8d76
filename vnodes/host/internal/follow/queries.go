package follow

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/readset"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

const (
	maxWait    = 5 * time.Minute // about; subscribers are then answered anyway, in case they have gone unnoticed
	maxMissed  = 1024            // keys written during one run; after more it is repeated
	maxRunning = 256             // queries of a vnode
)

// query is a followed query and its subscribers.
type query struct {
	id          queryID
	subscribers map[*subscriber]struct{}
	ends        time.Time
	timer       *time.Timer // nil before its first run has ended

	due    bool        // it is in the queue, or joins that when its run has ended
	missed [][]byte    // keys written since its run began
	runs   int         // that have begun
	digest uint64      // of the last reply
	reads  readset.Set // of that reply; indexed while the query is idle, and else empty
}

type queryID struct{ bucket, key, body string }

// subscriber is one wire.OpAwait.
type subscriber struct {
	to     wire.Replier
	seen   uint64      // the digest of the reply that it has
	joined int         // runs of the query when it came: the replies of those may be older than its own
	stop   func() bool // stops watching its context
}

// Queries holds the followed queries of a vnode.
type Queries struct {
	env *env.Env
	v   *slot.Vnode

	count atomic.Int32 // of queries
	ever  atomic.Bool  // a query has been followed here

	mu       sync.Mutex // never held while running a query or replying
	queries  map[queryID]*query
	byKey    map[uint64]map[*query]struct{} // idle queries, by the keys of their reads
	scanners map[*query]struct{}            // idle queries that have read more
	queue    []*query                       // due ones
	working  bool                           // the task runs
	running  map[*query]bool
	closed   bool // the worker has ended
}

// Register makes it possible to follow queries at the table's vnodes.
func Register(slots *slot.Table) {
	slots.Register(func(v *slot.Vnode) slot.Observer {
		f := &Queries{env: slots.Env, v: v}
		return slot.Observer{
			State:        f,
			BeforeAppend: f.wakeWhenDurable,
			GateChanged:  func(*slot.Gate) { f.WakeAll() },
			Stopped:      f.stop,
		}
	})
}

// Of returns the followed queries of v.
func Of(v *slot.Vnode) *Queries { return slot.StateOf[Queries](v) }

// Any reports whether a query is followed at v.
func Any(v *slot.Vnode) bool {
	f := Of(v)
	return f != nil && f.count.Load() > 0
}

// Await answers a wire.OpAwait, at the latest when ctx ends. It does not block.
func (f *Queries) Await(ctx context.Context, c *wire.Call, to wire.Replier) {
	first := !f.ever.Swap(true)
	if first { // the appends under way will wake nobody, so all queries run again when those are durable
		f.v.Post(func(v slot.Turn) { v.Store.Append(nil, func(error) { f.WakeAll() }) })
	}
	joined := f.join(ctx, queryID{c.Bucket, string(c.Key), string(c.Body)}, &subscriber{to: to, seen: c.ID})
	if !joined {
		to.Reply(wire.Moved, f.env.Epoch(), []byte("the vnode has stopped here"))
	}
}

// join adds a subscriber; false if the vnode has stopped.
func (f *Queries) join(ctx context.Context, id queryID, s *subscriber) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return false
	}
	if f.queries == nil {
		f.queries = map[queryID]*query{}
		f.byKey = map[uint64]map[*query]struct{}{}
		f.running = map[*query]bool{}
		f.scanners = map[*query]struct{}{}
	}
	q := f.queries[id]
	if q == nil {
		q = &query{id: id, subscribers: map[*subscriber]struct{}{}, ends: time.Now().Add(system.Jitter(maxWait))}
		f.queries[id] = q
		f.count.Add(1)
	}
	q.subscribers[s] = struct{}{}
	s.joined = q.runs
	s.stop = context.AfterFunc(ctx, func() {
		if f.leave(q, s) {
			s.to.Reply(wire.Deadline, f.env.Epoch(), []byte("the caller stopped waiting"))
		}
	})
	if !f.running[q] && (q.runs == 0 || s.seen != q.digest) {
		f.wake(q)
	}
	return true
}

// leave removes s from q; false if it has been answered.
func (f *Queries) leave(q *query, s *subscriber) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, waits := q.subscribers[s]
	delete(q.subscribers, s)
	if waits && len(q.subscribers) == 0 {
		f.remove(q)
	}
	return waits
}

// remove forgets a query that has lost its last subscriber. mu is held.
func (f *Queries) remove(q *query) {
	f.unindex(q)
	if q.timer != nil {
		q.timer.Stop()
	}
	if q.due {
		f.queue = slices.DeleteFunc(f.queue, func(x *query) bool { return x == q })
	}
	delete(f.queries, q.id)
	f.count.Add(-1)
}

// Subscribers counts the subscribers that wait here.
func (f *Queries) Subscribers() (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, q := range f.queries {
		n += len(q.subscribers)
	}
	return n
}
