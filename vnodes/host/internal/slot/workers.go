package slot

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// workers is the goroutines of all vnodes, and what they share.
type workers struct {
	running sync.WaitGroup

	stopping   atomic.Bool  // no command may start; see LastCommands
	refusedOld atomic.Int64 // see TooOldCount

	spanHold spanHold

	liveMu sync.Mutex
	live   map[*Vnode]struct{}
}

// startWorker starts a vnode on st.
func (t *Table) startWorker(svc *service.Service, id service.VnodeID, st *Store, g Gate) *Vnode {
	v := &Vnode{
		ID: id, Service: svc, env: t.Env, table: t, Store: st,
		inbox: newInbox(), done: make(chan struct{}),
	}
	v.gate.Store(&g)
	v.user.Store(new(vnodes.Vnode(unmade{})))
	for _, observe := range t.registered {
		v.observers.add(observe(v))
	}
	t.liveMu.Lock()
	defer t.liveMu.Unlock()
	t.live[v] = struct{}{}
	t.running.Go(func() {
		defer close(v.done)
		v.run()
		t.liveMu.Lock()
		defer t.liveMu.Unlock()
		delete(t.live, v)
	})
	return v
}

// WithFallbacks lists all running vnodes.
func (t *Table) WithFallbacks() []*Vnode {
	t.liveMu.Lock()
	defer t.liveMu.Unlock()
	return slices.Collect(maps.Keys(t.live))
}

// TooOldCount is how many records were refused for being below their partition's GC watermark.
func (t *Table) TooOldCount() int64 { return t.refusedOld.Load() }

// lastCommandsWait limits how long a stopping node waits for running commands.
const lastCommandsWait = 2 * time.Second

// LastCommands refuses new and queued commands from now on, and waits for those that run.
func (t *Table) LastCommands() {
	t.stopping.Store(true)
	limit := time.NewTimer(lastCommandsWait)
	defer limit.Stop()
	for _, v := range t.WithFallbacks() {
		idle := make(chan struct{})
		if !v.Post(func(*Vnode) { close(idle) }) {
			continue // it has stopped
		}
		select {
		case <-idle:
		case <-limit.C:
			return
		}
	}
}

// Close stops the vnodes of the slots and the fallbacks, and closes their stores. The env has stopped.
func (t *Table) Close(fallbacks []*Vnode) error {
	own := t.All()
	for _, v := range own {
		v.inbox.close() // logs apply their last entries in parallel
	}
	for _, v := range own {
		v.Stop()
	}
	var errs []error
	if t.Disk != nil {
		errs = append(errs, t.Disk.Flush()) // in parallel, which leaves little for each store's Close
	}
	for _, v := range append(own, fallbacks...) {
		v.Stop()
		errs = append(errs, v.Store.Close())
	}
	t.running.Wait()
	return errors.Join(errs...)
}

// A worker is stuck if it spends stuckAfter on one message while others wait. New requests are
// then refused at once. The table checks every watchTick, so that workers need not read the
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
func (t *Table) watch() {
	for system.Sleep(t.Ctx, system.UntilTick(watchTick)) {
		for _, v := range t.WithFallbacks() {
			v.watch()
		}
	}
}

// watch checks the worker once.
func (v *Vnode) watch() {
	turns := v.turns.Load()
	if turns != v.still.turns || v.inbox.len() == 0 {
		v.still = stallCount{turns: turns}
		return
	}
	v.still.ticks++
	if v.still.ticks < int(stuckAfter/watchTick) || v.stuck.Load() {
		return
	}
	v.env.Log.Warn("vnode is stuck", "service", v.Service.Name, "partition", v.ID.Partition, "items", v.inbox.len())
	v.stuck.Store(true)
	if v.turns.Load() != turns {
		v.stuck.Store(false) // it has moved meanwhile
	}
}

// DropAll deletes the stores of the slots' vnodes, which have stopped, and forgets those.
func (t *Table) DropAll() error {
	var errs []error
	for _, v := range t.All() {
		t.cells[v.Service.Index][v.ID.Partition].vnode.Store(nil)
		errs = append(errs, v.Store.Drop())
	}
	return errors.Join(errs...)
}
