package exact

import (
	"errors"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/follow"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// advance runs change under mu. Then, outside mu, it sends the messages and replies that the replica's new state calls
// for, and schedules any save or tick that it needs.
func (g *group) advance(change func()) {
	g.advanceIf(func() bool { change(); return true })
}

// advanceIf is advance, but sends nothing if change reports false.
func (g *group) advanceIf(change func() bool) {
	g.mu.Lock()
	g.setPace(awake)
	if !change() {
		g.mu.Unlock()
		return
	}
	var envelopes [4]consensus.Envelope
	var replies [4]waiter
	out := g.takeOutput(envelopes[:0], replies[:0])
	g.mu.Unlock()

	for i := range out.envelopes {
		g.send(out.members[out.envelopes[i].To].Node, out.envelopes[i], out.flags)
	}
	if out.inquiry != nil {
		g.sendInquiry(out.members[out.inquiry.To].Node, *out.inquiry) // by value: a pointer would move the buffers to the heap
	}
	for i := range out.replies {
		w := &out.replies[i]
		w.r.Reply(w.code, g.Epoch(), w.reply)
	}
	if out.work {
		g.workSoon()
	}
	if out.tick && !g.busy.Swap(true) {
		g.set.tickSoon(g)
	}
}

// output is what must be done after a change of the replica, once mu is released: messages and replies to send, and
// whether to schedule a save or a tick.
type output struct {
	envelopes  []consensus.Envelope
	inquiry    *consensus.Envelope
	members    []ring.Replica // the group's members, which each envelope's To indexes
	flags      wire.Flags
	replies    []waiter
	work, tick bool
}

// takeOutput updates g.view, and collects the messages and replies that are due, in the given buffers. mu is held.
func (g *group) takeOutput(envelopes []consensus.Envelope, replies []waiter) (out output) {
	now := g.uptime()
	out.replies = g.takeDue(replies) // before Outbox, which may end this leadership by completing a hand-over
	out.envelopes = g.core.Outbox(envelopes, now)
	out.inquiry = g.takeInquiry()
	out.members = g.core.Config().Members
	view := coreView{leader: g.core.Leader(), commit: g.core.Commit().Index, applied: g.core.Applied().Index, gone: g.gone}
	if g.core.Leads() {
		view.leading = g.core.Hard().Term
	}
	if view.leading != g.view.leading {
		out.replies = g.leadershipChanged(out.replies, now)
	}
	out.work = g.core.Self() != consensus.None && g.core.Dirty() && now >= g.saveAfter && !g.gathering
	if view != g.view {
		g.wakeFollowers(view)
		g.view = view
		out.work = out.work || g.holds
		if g.changed != nil {
			close(g.changed)
			g.changed = nil
		}
	}
	g.urgent.Store(int64(g.urgentAt(now)))
	out.tick = !g.busy.Load() && g.needsTick()
	if len(out.envelopes) > 0 && g.majorityLacksRoom() != "" {
		out.flags = wire.FlagReserve
	}
	return out
}

// wakeFollowers wakes the live queries that callers have subscribed to (not Raft's followers): all if the leadership
// has changed, and otherwise those that newly committed writes affect. mu is held.
func (g *group) wakeFollowers(view coreView) {
	switch {
	case !follow.Any(g.v):
	case view.leading != g.view.leading:
		follow.Of(g.v).WakeAll()
	case view.commit > g.view.commit:
		follow.Of(g.v).Committed(g.unapplied.overlay.UpTo(view.commit)[len(g.unapplied.overlay.UpTo(g.view.commit)):])
	}
}

var errUnsent = errors.New("the node is down, or its disk or link is behind")

// send sends a request to another replica, and passes the response or the failure to the consensus state machine.
func (g *group) send(to ring.NodeID, e consensus.Envelope, flags wire.Flags) {
	q := e.Request
	how := g.deliveryOf(to, &q)
	unsent := how == withheld || !g.Config.Up(to) || g.waitsForLink(to, &q)
	var storing backlog.Write
	if !unsent && len(q.Entries) > 0 {
		storing = g.set.trips().Disk(to).Begin(consensus.Size(q.Entries))
	}
	done := func(f wire.Frame, err error) {
		e := e // a copy, so that taking its address does not move the parameter to the heap
		var a consensus.Response
		answered := err == nil && f.Code == wire.OK && a.Parse(f.Body) == nil
		g.advance(func() {
			if err == nil && f.Code == wire.DiskFull {
				g.noRoom.note(e.To, string(f.Body), g.uptime())
			}
			if err == nil && f.Code == wire.Overload && len(e.Entries) > 0 {
				g.lagging.note(to, g.uptime())
			}
			if answered {
				g.received(to, &e, &a)
			} else {
				g.core.Failed(&e)
			}
			if e.Kind == consensus.TakeOver && err == nil && f.Code != wire.OK {
				g.takeOverRefused(e.Term, g.uptime())
			}
		})
		storing.End(answered && a.OK)
	}
	if unsent {
		done(wire.Frame{}, errUnsent)
		return
	}
	if how == asBulk {
		flags |= wire.FlagBusy
	}
	g.Config.Sender.Send(to, g.header(q.Gen, flags), q.Encode(), time.Now().Add(peerTimeout), done)
}

func (g *group) header(gen uint64, flags wire.Flags) wire.Header {
	return wire.Header{Op: wire.OpConsensus, Service: g.v.ID.Service, Partition: uint16(g.v.ID.Partition), Gen: gen, Flags: flags}
}

// received handles a node's response to the request e. mu is held.
func (g *group) received(from ring.NodeID, e *consensus.Envelope, a *consensus.Response) {
	if a.Fitness != consensus.Unfit {
		delete(g.noRoom, e.To)
	}
	if e.Kind == consensus.Append && a.OK && a.Commit >= e.Commit {
		delete(g.lagging, from)
	}
	g.core.Receive(e, a)
	if len(e.Entries) > 1 || len(e.Entries) == 1 && e.Index%4 == 0 { // time all batches, and every 4th single entry
		g.spare.measured(e.To, g.uptime()-e.Sent())
	}
	if a.Leader != consensus.None {
		g.relay = from
		g.relayUntil = g.uptime() + relayTime
	}
}

// Handle answers another replica's request, once what it has changed is durable.
func (g *group) Handle(v slot.Turn, r *wire.Request) {
	q := &g.request
	defer func() { clear(q.Entries) }()
	q.Gen = r.Gen
	if q.Parse(r.Effect) != nil {
		g.Fail(r, wire.BadRequest, "malformed consensus request")
		return
	}
	// Empty entries are accepted even on a full disk. A new leader must commit one before it can serve reads.
	hasData := slices.ContainsFunc(q.Entries, func(e consensus.Entry) bool { return len(e.Data) > 0 })
	if hasData && q.Flags&consensus.Ready != 0 && r.Flags&wire.FlagReserve == 0 {
		if err := g.Writable("the write was not taken"); err != nil {
			g.FailErr(r, err)
			return
		}
		taken := g.takeEntries(r)
		if !taken {
			g.Fail(r, wire.Overload, "this replica's disk is behind")
			return
		}
	}
	var a consensus.Response
	var change unsaved
	now, ok := g.uptime(), false
	g.advance(func() {
		if hasData && g.unapplied.backlog >= maxUnapplied && g.view.commit != g.view.applied {
			return
		}
		if a, ok = g.core.Handle(q, now); ok {
			g.handled(q, &a, now)
			g.takeUnsaved(&change, g.saving > 0) // also wait for a save in progress, on which the response may depend
		}
	})
	if !ok {
		g.Fail(r, wire.Unavailable, "this replica takes no part at the moment")
		return
	}
	g.write(v, &change, r, a.Encode())
	g.applyIfMany(v)
}

// unsaved is a change of the replica's term, vote or log that has yet to be written to the log store. The zero value
// means that there is nothing to write.
type unsaved struct {
	consensus.Save
	taken bool
}

// takeUnsaved fills change with the state that is not yet stored. The caller passes it to write after unlocking. With
// always, it does so even if nothing has changed, so that write waits for the earlier saves. mu is held.
func (g *group) takeUnsaved(change *unsaved, always bool) {
	if !always && !g.core.Dirty() {
		return
	}
	change.Save = g.core.Unsaved()
	change.taken = true
	g.index(change.From, change.Entries)
	g.saving++
	if g.saving == 1 {
		g.savedAt = g.uptime()
	}
	g.untidy = len(change.All) > 0
}

// write stores a change. When that and all earlier ones are durable it sends reply to r, unless r is nil.
func (g *group) write(_ slot.Turn, change *unsaved, r *wire.Request, reply []byte) {
	if !change.taken {
		if r != nil {
			g.Reply(r, reply, nil)
		}
		return
	}
	receipt := change.Receipt()
	var storing backlog.Write
	if r == nil { // a follower does not count its disk's backlog: its leader does, in send
		storing = g.set.trips().OwnDisk().Begin(consensus.Size(change.Entries))
	}
	done := func(err error) {
		storing.End(err == nil)
		g.advanceIf(func() bool {
			g.saving--
			g.savedAt = g.uptime()
			if err == nil {
				g.core.Saved(receipt)
			} else {
				g.core.NotSaved()
				g.saveAfter = g.savedAt + idleTick
			}
			return err != nil || g.core.Leads() || g.core.Campaigning() // a follower has only its reply to send
		})
		if r != nil {
			g.Reply(r, reply, slot.Unwritten(err))
		}
	}
	if err := g.set.store.save(g.stored, &change.Save, len(change.All) == 0, done); err != nil {
		done(err)
	}
}

// advanceAndSave is advance, and then writes what is unsaved if change reports true.
func (g *group) advanceAndSave(v slot.Turn, change func() bool) {
	var changed unsaved
	g.advance(func() {
		if change() {
			g.takeUnsaved(&changed, false)
		}
	})
	g.write(v, &changed, nil, nil)
}

// save sends the replica's new entries to the followers, and stores its unsaved state.
func (g *group) save(v slot.Turn) {
	g.advanceAndSave(v, func() bool {
		g.gathering = false
		return g.core.Self() != consensus.None
	})
}
