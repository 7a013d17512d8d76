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
	"github.com/ringcore/ringcore/vnodes/host/internal/diskqueue"
	"github.com/ringcore/ringcore/vnodes/host/internal/inbox"
	"github.com/ringcore/ringcore/vnodes/host/internal/lull"
	"github.com/ringcore/ringcore/vnodes/host/internal/querypool"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
	"github.com/ringcore/ringcore/vnodes/host/internal/undo"
)

// workers is the goroutines of all vnodes, and what they share. A worker without messages gives up its goroutine, and
// the next message starts another.
type workers struct {
	running sync.WaitGroup

	queries    *querypool.Pool
	undoBudget *undo.Budget

	stopping   atomic.Bool  // no command may start; see LastCommands
	refusedOld atomic.Int64 // see TooOldCount

	spanHold spanHold
	lull     lull.Lull
	sitOut   lull.Lull

	methodScores lull.Scores
	restoring    restoring

	liveMu sync.Mutex
	live   map[*Vnode]struct{}
	shifts map[*shift]struct{}
}

// shift is one goroutine of a worker.
type shift struct {
	v        *Vnode
	watchdog inbox.Watchdog[Turn] // used by Table.watch only
	strained time.Duration        // likewise; see watchLoad
}

// startWorker starts a vnode on st.
func (t *Table) startWorker(svc *service.Service, id service.VnodeID, st *slotstore.Store, g Gate) *Vnode {
	v := &Vnode{ID: id, Service: svc, env: t.Env, table: t, Store: st, done: make(chan struct{})}
	v.inbox.Init(func() { t.running.Go(func() { t.runShift(v, false) }) }, v.refuseCall)
	v.held.Wake = func() { v.Post(Turn.failOverdue) }
	v.waiting = diskqueue.Queues{Valve: t.Valve, Wake: func() { v.Post(Turn.releaseWrites) }}
	v.rates.Env = t.Env
	v.deliveries.Wake = func() bool { return v.Post(Turn.resumeDeliveries) }
	v.undo.Budget = t.undoBudget
	v.gate.Store(&g)
	v.user.Store(new(vnodes.Vnode(unmade{})))
	for _, observe := range t.registered {
		v.observers.add(observe(v))
	}
	t.liveMu.Lock()
	defer t.liveMu.Unlock()
	t.live[v] = struct{}{}
	t.running.Go(func() { t.runShift(v, true) })
	return v
}

// runShift is the worker of v, until it is dismissed or the vnode stops.
func (t *Table) runShift(v *Vnode, first bool) {
	s := &shift{v: v}
	t.liveMu.Lock()
	t.shifts[s] = struct{}{}
	t.liveMu.Unlock()
	turn := Turn{v}
	if first {
		v.inbox.FirstTurn(turn.open)
	}
	closed := v.inbox.Run(turn.runMessage)
	if closed {
		v.inbox.LastTurn(turn.end)
	}
	t.liveMu.Lock()
	defer t.liveMu.Unlock()
	delete(t.shifts, s)
	if closed {
		delete(t.live, v)
		close(v.done)
	}
}

func (t *Table) allShifts() []*shift {
	t.liveMu.Lock()
	defer t.liveMu.Unlock()
	return slices.AppendSeq(make([]*shift, 0, len(t.shifts)), maps.Keys(t.shifts))
}

// Stalled lists the vnodes that are Busy, InSlowTurn or InSlowCommand.
func (t *Table) Stalled() (all []*Vnode) {
	for _, s := range t.allShifts() {
		if s.v.Busy() || s.v.InSlowTurn() || s.v.InSlowCommand() {
			all = append(all, s.v)
		}
	}
	return all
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
		if !v.Post(func(Turn) { close(idle) }) {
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
		v.inbox.Close() // logs apply their last entries in parallel
	}
	for _, v := range own {
		v.Stop()
	}
	var errs []error
	if t.Disk != nil {
		errs = append(errs, t.Disk.Flush()) // in parallel, which leaves little for each store's Close
	}
	t.queries.Close()
	for _, v := range append(own, fallbacks...) {
		v.Stop()
		errs = append(errs, v.Store.Close())
	}
	t.running.Wait()
	return errors.Join(errs...)
}

// watch detects stuck workers and dismisses idle ones, until Close.
func (t *Table) watch() {
	for system.Sleep(t.Ctx, system.UntilTick(inbox.WatchTick)) {
		for _, s := range t.allShifts() {
			s.watch()
			s.watchLoad()
		}
	}
}

// watch checks the worker once.
func (s *shift) watch() {
	v := s.v
	limit, warning := inbox.StuckAfter, "vnode is stuck"
	if v.env.Valve.Pressed() {
		limit, warning = inbox.PressedAfter, "vnode is slow while the disk cannot keep up"
	}
	s.watchdog.Tick(&v.inbox, limit, func() {
		v.env.Log.Warn(warning, "service", v.Service.Name, "partition", v.ID.Partition, "items", v.inbox.Len())
	})
	if v.Busy() {
		v.reviewWaiting()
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
