package exact

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// readiness is the decision on a request, given the state of the log: run it, hold it, refuse it, or repeat its earlier
// reply.
type readiness struct {
	do   action
	code wire.Code // the error code, if do is refuseIt
	text string
}

type action uint8

const (
	runIt    action = iota
	holdIt          // wait, and decide again when the leader, the commit index or the applied index changes
	refuseIt        // fail with readiness.code
	repeatIt        // the request is a duplicate, and has been queued to get the reply of its first run
)

// HoldUntilApplied holds r until the log is applied.
func (g *group) HoldUntilApplied(v slot.Turn, r *wire.Request) {
	g.advance(func() {
		g.wantLeader(g.uptime())
		g.holds = true
	})
	v.Hold(r)
}

// Serve runs, holds or refuses a strongly consistent request that the slot has admitted.
func (g *group) Serve(v slot.Turn, r *wire.Request) {
	if r.Op == wire.OpRead && r.Call.Stale() {
		g.serveStale(v, r)
		return
	}
	var a readiness
	var view overlay.View
	var term uint64
	g.advanceIf(func() bool {
		a = g.admit(r, &view)
		term = g.core.Hard().Term
		g.holds = g.holds || a.do == holdIt
		if a.do == runIt && r.Op == wire.OpCommand && !g.v.Service.Quick && !slot.RunsCalls(r) {
			g.inCommand.Store(true)
		}
		return a.do != runIt
	})
	switch a.do {
	case runIt:
		g.run(v, r, term, &view)
		g.inCommand.Store(false)
	case holdIt:
		v.Hold(r)
	case refuseIt:
		g.Fail(r, a.code, a.text)
	}
}

// admit decides whether r runs now. If so, it sets view to the unapplied writes that r sees: all for a command, and
// otherwise the committed ones. mu is held.
func (g *group) admit(r *wire.Request, view *overlay.View) readiness {
	if !g.core.Leads() {
		return g.redirect(r)
	}
	if g.handOverDue {
		g.beginHandOver(g.uptime())
	}
	commit := g.core.Commit()
	switch {
	case !g.core.Ready(), g.core.HandingOver(), g.hidesMergedRecords():
		return readiness{do: holdIt}
	case r.Op == wire.OpCommand && (g.holds || g.unapplied.full(g.core.Commit().Index)): // keep the order of held commands
		return readiness{do: holdIt}
	case r.Op == wire.OpRead && g.inheritsUncommitted():
		return readiness{do: holdIt}
	}
	if r.Op != wire.OpCommand {
		*view = overlay.View{Overlay: g.unapplied.overlay.UpTo(commit.Index), Mark: commit}
		return readiness{}
	}
	*view = overlay.View{Overlay: g.unapplied.overlay, Mark: g.core.Last(), Newest: g.unapplied.newest, NoRoom: g.majorityLacksRoom()}
	return g.checkRepeat(r)
}

// run runs a request that the leader of term has admitted.
func (g *group) run(v slot.Turn, r *wire.Request, term uint64, view *overlay.View) {
	elected := g.renewed.Load() != term
	if !v.Prepare(r, elected, len(view.Overlay) > 0) {
		return
	}
	if elected {
		g.renewed.Store(term)
	}
	w := waiter{r: r, index: view.Mark.Index}
	switch r.Op {
	case wire.OpCommand:
		g.command(v, w, term, view)
	case wire.OpRead:
		if !g.v.Service.Quick {
			v.SubmitQuery(r)
			return
		}
		var expired uint64
		w.code, w.reply, expired = v.QueryLogged(r, view)
		g.finish(v, w, term, expired, nil)
	default:
		// The request is a barrier, which asks for the committed position. While the partition's replicas are being
		// changed, it also commits an empty entry. That proves that a majority has the log now, even if a voter has
		// lost its copy since the last commit. It also wakes a new, non-voting replica that has restarted.
		var entry []byte
		if g.Moving(g.v.ID.Partition) {
			entry = []byte{}
		}
		g.finish(v, w, term, 0, entry)
	}
}

// inheritsUncommitted reports whether the log has uncommitted entries of this leader that were written by an earlier
// instance of the service's vnode, or by one that is about to be replaced. Queries must wait then. A query sees only
// committed entries, so it would fill the new instance's cached fields without those writes, and the fields would stay
// stale. mu is held.
func (g *group) inheritsUncommitted() bool {
	commit, last := g.core.Commit(), g.inherited
	if g.v.Stale() {
		last = g.core.Last()
	}
	return last.Term == commit.Term && last.Index > commit.Index
}

// redirect is admit for a replica that does not lead: it names the leader, or holds r for an election. mu is held.
func (g *group) redirect(r *wire.Request) readiness {
	now, c := g.uptime(), g.core.Config()
	up, before := g.reachable()
	var to ring.NodeID
	switch leader := g.core.Leader(); {
	case leader != consensus.None && g.Config.Up(c.Members[leader].Node):
		to = c.Members[leader].Node
		if !r.Hasty {
			g.wantLeader(now) // the sender may have failed at that leader already, so check that it still leads
		}
	case leader != consensus.None && g.Config.OneWay(c.Members[leader].Node):
		to = c.Members[leader].Node // that leader is alive, and the router can reach it through other replicas
		g.doubtLeader(now)
	case now < g.relayUntil:
		to = g.relay
	case g.set.stopping.Load(), g.saveAfter > 0 && now < g.saveAfter+slowSave: // no election: stopping, or unable to store a vote
	case r.Hasty && before > 0, !g.mayLead(), g.core.Self() == consensus.None, up < ring.Majority(c.Voters()):
	default:
		g.wantLeader(now)
		return readiness{do: holdIt}
	}
	return readiness{refuseIt, wire.NotLeader, string(to)}
}

// checkRepeat keeps a retried command from running twice. The command gets its first reply if that is remembered, runs
// if it has certainly not run, and otherwise fails with "maybe". mu is held.
func (g *group) checkRepeat(r *wire.Request) readiness {
	id, applied := r.Call.ID, g.core.Applied().Index
	if id == 0 || r.Call.Age == 0 && g.unapplied.retryAt <= applied && !g.calls.retried(id) {
		return readiness{}
	}
	first, found := outcome{}, false
	for _, e := range g.core.After(applied) {
		if o, _, ok := parseOutcome(e.Data); ok && o.id == id {
			first = o
			found = true
		}
	}
	if !found && (r.Call.Age > 0 || g.calls.retried(id)) {
		first, found = g.calls.find(id)
	}
	switch {
	case found:
		g.set.counts.repeated.Add(1)
		g.waiters.add(&waiter{r: r, code: first.code, reply: first.reply, index: g.core.Last().Index, logged: true})
		return readiness{do: repeatIt}
	case r.Call.Age == 0, g.wouldRemember(time.Since(r.FirstSent)) && !g.v.MayHaveBypassedLog(r):
		return readiness{}
	}
	return g.undecidedRetry()
}

// undecidedRetry refuses a retry of which this leader cannot tell whether it has run. mu is held.
//
// A restart empties g.calls, so the replicas that have kept running may know. During warmUp, such a retry therefore makes
// this replica reluctant, and it hands over to a fit one. As long as there is one, the refusal is "busy", and the router sends
// the retry again until the new leader has it. The retry is not held here, because all later commands of the partition would
// wait behind it. A successor that cannot tell either becomes reluctant in turn. This replica stays so for long enough that
// the last one finds no fit voter, and answers "maybe".
func (g *group) undecidedRetry() readiness {
	if now := g.uptime(); now < warmUp {
		g.undecidedUntil = now + 2*g.set.successorWait()
		g.core.Fitness = g.fitness(now)
		if g.hasFitFollower() {
			return readiness{refuseIt, wire.Busy, "the leader has just restarted, and hands over to a replica that knows whether the command has run"}
		}
	}
	return readiness{refuseIt, wire.Maybe, "the leader does not remember whether the command has run"}
}

// hasFitFollower reports whether another voter is up, and is fit or has yet to answer this leader. mu is held.
func (g *group) hasFitFollower() bool {
	c := g.core.Config()
	for i, m := range c.Members[:c.Voters()] {
		if i != g.core.Self() && g.Config.Up(m.Node) && !g.core.Follower(i).NotFit {
			return true
		}
	}
	return false
}

// wouldRemember reports whether g.calls is sure to have the outcome of a command that was first sent age ago, if that
// command has run. mu is held.
func (g *group) wouldRemember(age time.Duration) bool {
	if !g.KnowsLeaps(age) { // the clocks may have jumped, so ages prove nothing: be sure only if nothing was forgotten
		return g.calls.Since == 0
	}
	return g.calls.covers(g.StampsAgo(age))
}

// command runs a command that sees the writes of all entries, committed or not, and proposes its writes as a new entry.
func (g *group) command(v slot.Turn, w waiter, term uint64, view *overlay.View) {
	r := w.r
	if slot.RunsCalls(r) {
		g.keepLead()
		defer g.inCalls.Store(false)
	}
	c := v.RunLogged(r, view)
	defer c.Release()
	if c.NoRoom {
		g.advance(func() { g.core.Confirm(g.uptime()) }) // ask the followers whether their disks have room again, for a retry
		r.Reply(c.Code, g.Epoch(), c.Reply)
		return
	}
	w.code = c.Code
	w.reply = c.Reply
	// The final outcome of a retry is logged even without writes. Its delayed original may still arrive, and must then
	// be recognised as a duplicate.
	o := outcome{id: r.Call.ID, retry: r.Call.Age > 0, code: w.code, reply: w.reply}
	if c.Partial {
		o.id = 0
	}
	if len(c.Writes) == 0 && (!o.retry || w.code.Transient()) {
		g.finish(v, w, term, c.Expired, nil)
		return
	}
	data := entryData(o, c.Writes)
	if len(data) > consensus.MaxData {
		err := wire.Errorf(wire.TooLarge, "the command writes %d bytes, and at most %d are replicated at once: split it", len(data), consensus.MaxData)
		g.v.MarkStale(slot.Loss{Cause: slot.FailedCommand, Key: r.Call.Key, Err: err})
		g.FailErr(r, err)
		return
	}
	g.finish(v, w, term, max(c.Latest, c.Expired), data)
}

// keepLead has the group ticked while timers and messages run, so that it sends heartbeats if they take long. Otherwise
// any request at a follower could have another leader elected, which would begin the same calls again. It runs on the
// vnode's worker.
func (g *group) keepLead() {
	g.inCalls.Store(true)
	if !g.busy.Swap(true) {
		g.set.tickSoon(g)
	}
}

// BeginRead implements slot.Log. It is enough that the lease was valid when the query arrived, however late the query runs:
// no other leader can have acknowledged a write before the query began.
func (g *group) BeginRead(view *overlay.View, arrived time.Time) bool {
	if arrived.IsZero() {
		arrived = time.Now()
	}
	ok, renews := g.readView(view, arrived)
	if renews {
		g.advance(func() { g.core.Confirm(g.renewedAt) })
	}
	return ok
}

// readView does the work of BeginRead, and reports whether it is time to renew the lease.
func (g *group) readView(view *overlay.View, arrived time.Time) (ok, renews bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	view.Mark = g.core.Commit()
	view.Overlay = g.unapplied.overlay.UpTo(view.Mark.Index)
	if !g.core.Ready() {
		view.Uncommitted = g.unapplied.overlay[len(view.Overlay):]
	}
	if view.Stale || !g.core.Ready() || g.renewed.Load() != g.view.leading || g.inheritsUncommitted() || g.hidesMergedRecords() {
		return view.Stale, false
	}
	now, confirmed := g.set.leaseClock(arrived), g.core.Confirmed()
	renews = now-g.set.renewAfter() > max(confirmed, g.renewedAt)
	if renews {
		g.renewedAt = now
	}
	view.Term = g.view.leading
	view.Leased = g.set.leased(confirmed, now)
	return view.Leased || !g.core.HandingOver(), renews
}

// EndRead implements slot.Log. The reply of a query that began without a lease is valid if a majority confirms the term
// afterwards, since this replica was then the only leader when the query began, too.
func (g *group) EndRead(r *wire.Request, view *overlay.View, code wire.Code, reply []byte) {
	w := waiter{r: r, index: view.Mark.Index, code: code, reply: reply}
	switch {
	case view.Stale && view.Unsure && r.Hasty:
		g.referToLeader(r)
	case view.Stale, view.Leased && view.Expired == 0:
		r.Reply(code, g.Epoch(), reply)
	case view.Expired != 0:
		g.replyWhenLogged(w, view.Term, view.Expired)
	default:
		g.replyWhenConfirmed(w, view.Term)
	}
}

// replyWhenLogged answers a query whose reply rests on the time t having passed, as when a value has expired. It first
// commits an entry of that time, so that a later leader with a slower clock cannot bring the value back. Only the worker
// may propose that entry.
func (g *group) replyWhenLogged(w waiter, term, t uint64) {
	posted := g.v.Post(func(v slot.Turn) { g.finish(v, w, term, t, nil) })
	if !posted {
		g.Fail(w.r, wire.NotLeader, "")
	}
}

// replyWhenConfirmed sends a query's reply once a majority has confirmed that this replica still leads in term. It
// writes no entry, so any goroutine may call it.
func (g *group) replyWhenConfirmed(w waiter, term uint64) {
	leads := false
	g.advance(func() {
		leads = g.core.Leads() && g.core.Hard().Term == term
		if leads {
			g.enqueue(&w, 0, nil)
		}
	})
	if !leads {
		g.Fail(w.r, wire.NotLeader, "")
	}
}

// StillAt implements slot.Log.
func (g *group) StillAt(index uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.view.leading != 0 && max(g.applying, g.view.applied) <= index
}

// serveStale answers a query with a read quorum of one, which any replica may answer. If this replica has a newer write
// in its log and does not know whether that is committed, it refers the query to the leader. So a write that has waited
// for all replicas is seen at each of them.
func (g *group) serveStale(v slot.Turn, r *wire.Request) {
	if !g.v.Service.Quick {
		v.SubmitQuery(r)
		return
	}
	if code, reply, ok := g.v.QueryLeased(r, false); ok {
		r.Reply(code, g.Epoch(), reply)
		return
	}
	g.referToLeader(r)
}

// referToLeader refuses r, and names the leader if it is known.
func (g *group) referToLeader(r *wire.Request) {
	var leader ring.NodeID
	g.mu.Lock()
	if i := g.core.Leader(); i != consensus.None {
		leader = g.core.Config().Members[i].Node
	}
	g.mu.Unlock()
	g.Fail(r, wire.NotLeader, string(leader))
}
