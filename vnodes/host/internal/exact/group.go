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
	peerTimeout    = 5 * time.Second // for another replica's answer, counted from the request's arrival there
	maxUncommitted = 2 << 20         // bytes of uncommitted entries above which a leader makes new commands wait
	maxUnapplied   = 32 << 20        // bytes of unapplied entries at which a follower accepts no more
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
//   - Another replica's request is answered only when all that the answer depends on is durable.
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

	stagger int           // offsets the group's ticks from those of other busy groups; see takeDue
	urgent  atomic.Int64  // from when the group needs every tick: urgentAt, as of the last advance
	renewed atomic.Uint64 // the term for which the service's vnode has been prepared to lead
	busy    atomic.Bool   // the group is in Groups.busy, and so gets fast ticks
	pace    atomic.Int32  // how often the group is ticked while it is not busy; it changes under mu
	queued  atomic.Bool   // a call of work has been posted to the worker, and has not begun
	leaving atomic.Bool   // this replica is about to move to another node
	inCalls atomic.Bool   // the worker is running timers or messages; see keepLead

	inCommand atomic.Bool // the worker runs a caller's command that may be slow; it is set under mu

	mu        sync.Mutex // guards the fields below, and is never held during I/O; core changes in advance
	core      *consensus.Replica
	view      coreView // a summary of core, as of the last advance
	waiters   waiterList
	changed   chan struct{} // closed when view changes; nil unless somebody waits
	noRoom    diskRefusals  // the followers that have refused entries because their disk is full; usually nil
	lagging   laggards      // the followers that have refused entries because their disk is slow; usually nil
	saving    int           // saves that are not durable yet
	holds     bool          // requests wait in the vnode for view to change
	gathering bool          // new entries are held back, to be sent and saved in one batch; see proposals
	untidy    bool          // the log store still holds entries, which are to be erased once they are applied
	gone      bool          // this replica has moved to another node
	stopped   bool
	unapplied unapplied
	applying  uint64 // the index up to which a batch is on its way into the records; 0 for none
	timers
	inherited consensus.Mark // the log's last entry when the service's vnode was last replaced
	inquiry   inquiry
	calls     recentCalls
	fetch     snapshotFetch
	merge     recordMerge
	missed    missed
	term      term
	clearance clearance
	spare     spareChoice
	accounted int // how many bytes this group has added to Groups.keptBytes

	sole    bool              // commands bypass the log; only the worker uses it
	request consensus.Request // the buffer into which Handle parses requests; only the worker uses it
}

// coreView is the part of a replica's state that requests wait for.
type coreView struct {
	leading         uint64 // the term in which this replica leads; 0 if it does not lead
	leader          int
	commit, applied uint64
	gone            bool // the slot has moved, so no more entries arrive
}

// Begin implements slot.Logs.
func (gs *Groups) Begin(v slot.Turn) slot.Log {
	stored, start, stopped := gs.store.take(v.ID)
	if gs.slots.WasSole(v.Service, v.ID.Partition, start.Gen) {
		start.Former = 1
	}
	g := &group{
		Env: gs.Env, set: gs, v: v.Vnode(), stored: stored, stagger: int(v.ID.Partition), calls: recentCalls(start.Calls),
		core: consensus.New(gs.Node, start.State, max(stopped.Sub(gs.born), 0)),
	}
	g.core.KeepsRecords = !gs.Config.Memory
	g.core.NotSaved()
	g.index(start.Applied.Index+1, start.Entries)
	g.heard = gs.uptime()
	g.Configure(v, v.Gate())
	return g
}

func (g *group) uptime() time.Duration { return g.set.uptime() }

// UserReplaced implements slot.Log.
func (g *group) UserReplaced(_ slot.Turn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inherited = g.core.Last()
	if g.sole {
		g.renewed.Store(0) // the new one does not read the log, and must be told of its writes
	}
}

// Configure sets the group's members from the slot's gate, which says what the slot may do at present. While the slot
// moves to another node, the group gets no members, which freezes its term, vote and log.
func (g *group) Configure(v slot.Turn, to *slot.Gate) {
	var c consensus.Config
	if to.Voting != nil && to.Decide(admission.Vote).Runs() {
		c = to.Voting.Config
	}
	sole := to.Voting != nil && to.Voting.Sole
	if sole && !g.sole {
		g.becomeSole(v)
	}
	g.sole = sole
	g.advance(func() {
		g.core.Configure(c)
		g.core.LacksRecords = to.Unproven
		g.gone = to.Phase == admission.Gone
		g.core.Fitness = g.fitness(g.uptime())
	})
}

// becomeSole has the service's vnode replaced when commands begin to bypass the log, since the context of its Lead belongs to a
// term of the log. A leader's vnode is up to date, so it may save its memory first.
func (g *group) becomeSole(v slot.Turn) {
	g.mu.Lock()
	serves := g.serves()
	g.mu.Unlock()
	if serves {
		g.v.Retire(slot.ReplicasChanged)
		return
	}
	if prepared := g.renewed.Swap(0); prepared != 0 { // another replica may have led meanwhile
		g.v.MarkStale(slot.Loss{Cause: slot.ReplicasChanged})
	}
}

// serves reports whether this replica leads, and the service's vnode has been prepared for that term. The vnode then knows all
// writes of the log. mu is held.
func (g *group) serves() bool { return g.view.leading != 0 && g.renewed.Load() == g.view.leading }

// workSoon has the worker call work.
func (g *group) workSoon() {
	if !g.queued.Swap(true) {
		g.v.Post(func(v slot.Turn) { g.queued.Store(false); g.work(v) })
	}
}

// work saves and applies what is due, and gives held requests another try.
func (g *group) work(v slot.Turn) {
	g.mu.Lock()
	holds := g.holds
	g.holds = false
	g.mu.Unlock()
	g.save(v)
	g.apply(v)
	if holds {
		v.RetryHeld()
	}
}

// await waits until done returns true. It calls done under mu, at first and after each change of the view.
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
func (g *group) Stop(v slot.Turn) {
	g.apply(v)
	if g.v.May(admission.Vote) && g.Unfinished() {
		_ = g.v.Store.Sync() // an error loses nothing: the entries then stay in the log
	}
	g.advanceAndSave(v, func() bool {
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
