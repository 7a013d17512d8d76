package host

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
)

// workerPool owns the goroutines of all vnodes, fallbacks included, and what they share.
type workerPool struct {
	*env
	groups     *groups
	redispatch func(*wire.Request) // takes a request that was planned with a newer ring
	wg         sync.WaitGroup

	stopping      atomic.Bool  // no command may start; see Manager.LastCommands
	snapshotBytes atomic.Int64 // kept by all snapshots
	tooOld        atomic.Int64 // records refused for being below the GC watermark

	mu   sync.Mutex
	live map[*vnode]struct{}
}

func newWorkerPool(e *env, gs *groups, redispatch func(*wire.Request)) *workerPool {
	return &workerPool{env: e, groups: gs, redispatch: redispatch, live: make(map[*vnode]struct{})}
}

// start starts a vnode. slots is nil for a fallback.
func (wp *workerPool) start(svc *service, id vnodeID, slots *slotTable, st *slotStore, g gate) *vnode {
	v := &vnode{
		id: id, svc: svc, env: wp.env, workers: wp, slots: slots, name: st.name, store: st,
		inbox: newInbox(), done: make(chan struct{}), tails: make(map[*tail]struct{}),
	}
	v.gate.Store(&g)
	v.user.Store(new(vnodes.Vnode(unmade{})))
	wp.mu.Lock()
	defer wp.mu.Unlock()
	wp.live[v] = struct{}{}
	wp.wg.Go(func() {
		defer close(v.done)
		v.run()
		wp.mu.Lock()
		defer wp.mu.Unlock()
		delete(wp.live, v)
	})
	return v
}

// all lists the running vnodes.
func (wp *workerPool) all() []*vnode {
	wp.mu.Lock()
	defer wp.mu.Unlock()
	return slices.Collect(maps.Keys(wp.live))
}

// A worker is stuck if it spends stuckAfter on one message while others wait. New requests are
// then refused at once. The pool checks every watchTick, so that workers need not read the
// clock.
const (
	watchTick  = 100 * time.Millisecond
	stuckAfter = time.Second
)

// stallCount counts the ticks in which a worker made no progress.
type stallCount struct {
	turns uint32
	ticks int
}

// watch detects stuck workers, until Close.
func (wp *workerPool) watch() {
	for pause(wp.ctx, untilTick(watchTick)) {
		for _, v := range wp.all() {
			v.watch()
		}
	}
}

// watch checks the worker once.
func (v *vnode) watch() {
	turns := v.turns.Load()
	if turns != v.still.turns || v.inbox.len() == 0 {
		v.still = stallCount{turns: turns}
		return
	}
	if v.still.ticks++; v.still.ticks < int(stuckAfter/watchTick) || v.stuck.Load() {
		return
	}
	v.env.log.Warn("vnode is stuck", "service", v.svc.Name, "partition", v.id.partition, "items", v.inbox.len())
	v.stuck.Store(true)
	if v.turns.Load() != turns {
		v.stuck.Store(false) // it has moved meanwhile
	}
}
