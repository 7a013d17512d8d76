package exact

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	peerTimeout    = 5 * time.Second // for an answer, from when the request has arrived
	maxUncommitted = 2 << 20         // bytes of entries; a leader holds further commands
	maxUnapplied   = 32 << 20        // bytes of entries; a replica takes no more
)

// group runs a slot's consensus.Replica, which is a pure state machine: it sends the replica's requests, stores its state
// and applies its entries.
//
// The usual way to drive Raft is a goroutine for each group, with a ticker and channels. With thousands of groups on a
// node, that would cost timers while nothing happens, and a switch of goroutines for each message. So a group has no
// goroutine. Responses and ticks enter on whichever goroutine has them, and these rules keep that safe:
//
//   - Whatever may give the replica something to say runs in advance, under mu. advance then sends the messages and replies
//     after unlocking, so none is forgotten, and mu is never held during I/O.
//   - Whatever writes to a store runs on the vnode's worker, so the writes keep their order.
//   - Another replica's request is answered only when all that the answer rests on is durable.
//   - Only committed writes reach the records. Until then they are in unapplied.
//
// State that can be kept without the replica has a type of its own, which is given the indexes and times that it needs:
// waiterList, unapplied, recentCalls, missed, diskRefusals and laggards. They have no locks, because they must change in
// one step with the replica, under mu. Elections, hand-overs and ticks stay with the group: each of their decisions reads
// the replica, the timers and the node's view of its peers together.
type group struct {
	// Fields that every entry needs come first, to share cache lines.
	*env.Env
	set    *Groups
	v      *slot.Vnode
	stored *storedLog

	turn    int           // staggers its ticks against those of other busy groups; see takeDue
	urgent  atomic.Int64  // urgentAt, as of the last advance
	renewed atomic.Uint64 // the term for which the service's vnode has been prepared to lead
	busy    atomic.Bool   // it is in groups.busy
	pace    atomic.Int32  // while it is not busy; it changes under mu
	queued  atomic.Bool   // work is in the worker's inbox
	leaving atomic.Bool   // the slot is about to move
	inCalls atomic.Bool   // the worker runs deferred calls; see keepLead

	inCommand atomic.Bool // the worker runs a caller's command that may be slow; it is set under mu

	mu        sync.Mutex // held for arithmetic only; core changes in advance
	core      *consensus.Replica
	view      coreView // as of the last advance
	waiters   waiterList
	changed   chan struct{} // closed when view changes; nil unless somebody waits
	noRoom    diskRefusals  // usually nil
	lagging   laggards      // usually nil
	saving    int           // saves that are not durable yet
	holds     bool          // requests wait in the vnode for view to change
	gathering bool          // new entries wait for save; see proposals
	untidy    bool          // the log store still holds entries, which are to be erased once they are applied
	gone      bool          // as the gate says
	stopped   bool
	unapplied unapplied
	applying  uint64 // the index up to which a batch is on its way into the records; 0 for none
	timers
	inherited consensus.Mark // the log's last entry when the service's vnode was last replaced
	inquiry   inquiry
	calls     recentCalls
	fetch     snapshotFetch
	missed    missed
	term      term
	spare     spareChoice
	accounted int // its part of keptBytes

	request consensus.Request // reused by the worker
}

// coreView is the part of a replica's state that requests wait for.
type coreView struct {
	leading         uint64 // the term that it leads, or 0
	leader          int
	commit, applied uint64
	gone            bool // the slot has moved, so no more entries arrive
}

// Begin implements slot.Logs.
func (gs *Groups) Begin(v *slot.Vnode) slot.Log {
	stored, start, stopped := gs.store.take(v.ID)
	if gs.slots.WasSole(v.Service, v.ID.Partition, start.Gen) {
		start.Former = 1
	}
	g := &group{
		Env: gs.Env, set: gs, v: v, stored: stored, turn: int(v.ID.Partition), calls: recentCalls(start.Calls),
		core: consensus.New(gs.Node, start.State, max(stopped.Sub(gs.born), 0)),
	}
	g.core.NotSaved()
	g.index(start.Applied.Index+1, start.Entries)
	g.heard = gs.uptime()
	g.Configure(v.Gate())
	return g
}

func (g *group) uptime() time.Duration { return g.set.uptime() }

// UserReplaced implements slot.Log.
func (g *group) UserReplaced() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inherited = g.core.Last()
}

// Configure makes the group follow the gate. While the slot moves, its state does not change.
// Worker only.
func (g *group) Configure(to *slot.Gate) {
	var c consensus.Config
	if to.Voting != nil && to.Decide(admission.Vote).Runs() {
		c = to.Voting.Config
	}
	if to.Voting != nil && to.Voting.Sole && g.renewed.Swap(0) != 0 {
		g.v.MarkStale() // others may have led since the user's vnode last served
	}
	g.advance(func() {
		g.core.Configure(c)
		g.gone = to.Phase == admission.Gone
		g.core.Fitness = g.fitness(g.uptime())
	})
}

// workSoon has the worker call work.
func (g *group) workSoon() {
	if !g.queued.Swap(true) {
		g.v.Post(func(*slot.Vnode) { g.queued.Store(false); g.work() })
	}
}

// work saves and applies what is due, and gives held requests another try. Worker only.
func (g *group) work() {
	g.mu.Lock()
	holds := g.holds
	g.holds = false
	g.mu.Unlock()
	g.save()
	g.apply()
	if holds {
		g.v.RetryHeld()
	}
}

// await returns when done, which is called under mu whenever the view has changed, reports true.
func (g *group) await(ctx context.Context, done func() bool) error {
	for {
		var finished bool
		var view coreView
		var changed chan struct{}
		g.advanceIf(func() bool {
			finished = done()
			if !finished && g.changed == nil {
				g.changed = make(chan struct{})
			}
			view = g.view
			changed = g.changed
			return !finished
		})
		switch {
		case finished:
			return nil
		case view.gone:
			return wire.Errorf(wire.Moved, "the partition has moved")
		case view.commit > view.applied:
			g.workSoon()
		}
		select {
		case <-changed:
		case <-g.v.Stopped():
			return storage.ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Stop applies what is committed, so that the next start has little to do, and ends the group.
// Worker only.
func (g *group) Stop() {
	g.apply()
	if g.v.May(admission.Vote) && g.Unfinished() {
		_ = g.v.Store.Sync() // after a failure the entries stay in the log
	}
	g.advanceAndSave(func() bool {
		active := g.core.Self() != consensus.None
		g.core.Configure(consensus.Config{})
		g.account(0)
		g.stopped = true
		if !active || !g.untidy {
			return false
		}
		g.core.NotSaved()
		return true
	})
}
