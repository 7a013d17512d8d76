package transport

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// monitor expires deadlines, pings silent peers and probes down ones, until Close. It is the one
// timer for all requests.
func (p *Peers) monitor() {
	wrong := false // whether this node's wall clock is off
	tick := time.NewTimer(system.UntilTick(tickEvery))
	defer tick.Stop()
	nextProbe := p.now()
	nextClock := p.now()
	for {
		changed := p.liveness.Changed()
		select {
		case <-p.ctx.Done():
			return
		case <-changed: // gossip may think a peer dead that answers us: ask it now
			nextProbe = p.now()
		case <-tick.C:
			tick.Reset(system.UntilTick(tickEvery))
			now := p.now()
			left := pingsLeft{first: idlePings, bypass: idlePings}
			for _, x := range p.list() { // in another order each time
				x.tick(now, &left)
			}
		}
		if now := p.now(); now >= nextProbe {
			nextProbe = now + redialWait
			p.probe()
		}
		if now := p.now(); p.cfg.Clocks != nil {
			wrong = p.adjustClocks(wrong)
			if set := p.cfg.Clocks.takeNews(); set || now >= nextClock {
				nextClock = now + clockEvery
				p.sampleClocks(set)
			}
		}
	}
}

// AwaitTime returns when this node has learned the cluster time, when no peer is up, or after a
// second or the time of a dial. In the last two cases the node keeps its own estimate.
func (p *Peers) AwaitTime(ctx context.Context) {
	p.probe()
	anybodyUp := func() bool { return slices.ContainsFunc(p.cfg.Members(), p.liveness.MaybeUp) }
	p.cfg.Clocks.await(ctx, anybodyUp)
	for waited := clockWait; waited < p.trips.Wait(clockWait, roundtrip.Stream); waited += clockWait {
		p.cfg.Clocks.await(ctx, anybodyUp)
	}
}

// sampleClocks asks members what time it is: all of them until this node is sure of it or if a clock was set, else some.
func (p *Peers) sampleClocks(set bool) {
	up := slices.DeleteFunc(slices.Clone(p.cfg.Members()), func(node ring.NodeID) bool { return !p.liveness.Up(node) }) // others are probed
	if !set && p.cfg.Clocks.Sure() && len(up) > clocksAsked {
		system.Choices.Rand().Shuffle(len(up), func(i, j int) { up[i], up[j] = up[j], up[i] })
		up = up[:clocksAsked]
	}
	for _, node := range up {
		p.peer(node).sampleClock()
	}
}

// adjustClocks adjusts the cluster time. It returns whether this node's wall clock is off, and
// logs when that changes.
func (p *Peers) adjustClocks(wrong bool) bool {
	members := p.cfg.Members()
	if members == nil {
		return wrong
	}
	line := p.cfg.Clocks.Timeline()
	before := line.LastStep()
	waited := p.cfg.Clocks.State().StepsIn > 0
	p.cfg.Clocks.adjust(members)
	if step := line.LastStep(); step.At.After(before.At) {
		p.cfg.Logger.Warn("cluster time has stepped with the wall clocks", "elapsed", step.By)
	}
	if state := p.cfg.Clocks.State(); state.StepsIn > 0 && !waited {
		p.cfg.Logger.Warn("wall clocks are far ahead of the cluster time, which follows them in a minute: set them if they are wrong", "elapsed", state.Apart)
	}
	off := p.cfg.Clocks.Offset()
	now := off.Abs() > clockSlack
	switch {
	case now && !wrong:
		p.cfg.Logger.Warn("wall clock differs from the members' median: set it", "elapsed", off)
	case wrong && !now:
		p.cfg.Logger.Info("wall clock is right again", "elapsed", off)
	}
	return now
}

// probe probes every member that is not up, and redials those that came up during a pending dial.
func (p *Peers) probe() {
	members := p.cfg.Members()
	p.trips.Forget(func(node ring.NodeID) bool { return !p.liveness.Up(node) && !slices.Contains(members, node) })
	for _, node := range members {
		if p.liveness.Up(node) {
			p.peer(node).redial()
			continue
		}
		if _, known := p.cfg.Resolve(node); known {
			p.peer(node).probe()
		}
	}
}

// pingsLeft is how many idle connections of each kind may still be pinged in one tick.
type pingsLeft struct{ first, bypass int }

// tick expires the calls that wait for a connection, ticks the connections, and keeps a bypass while the peer is distant.
func (p *peer) tick(now time.Duration, left *pingsLeft) {
	p.mu.Lock()
	l, b := p.link, p.bypass
	late := p.expireWaiting(now)
	p.mu.Unlock()
	for _, w := range late {
		w.done(wire.Frame{}, wire.Errorf(wire.Deadline, "no connection to node %s in time", p.node))
	}
	trip := p.own.trips.To(p.node)
	if l != nil {
		l.tick(now, trip, &left.first)
	}
	switch distant := trip >= roundtrip.Far; {
	case b != nil:
		if !distant {
			b.retire()
		}
		b.tick(now, trip, &left.bypass)
	case l != nil && distant:
		p.startBypass(l)
	}
}

// tick expires overdue calls, pings a silent connection and closes a hung one. A connection without pending requests is
// pinged only while idlePings is above zero, and takes one from it.
func (l *link) tick(now, trip time.Duration, idlePings *int) {
	l.expire(now)
	busy := l.countTick()
	hung := max(hungAfter, roundtrip.Silence*trip)
	l.flow.Tick(trip, l.ticks.silent >= max(overdueAfter, roundtrip.Silence*trip))
	switch t := &l.ticks; {
	case t.silent >= hung && t.pinged >= hung-pingAfter:
		l.close(fmt.Errorf("nothing received for %v, not even the reply to a ping", t.silent))
	case t.mute >= pingAfter: // the peer may soon consider us gone; see silence
		l.ping(true)
	case l.flow.Backlog() > backlog.Small && t.unpinged >= pingAfter: // its reply shows how much has arrived
		t.unpinged = 0
		l.ping(true)
	case t.silent >= pingAfter && busy:
		l.ping(false)
	case t.silent >= pingAfter && *idlePings > 0:
		*idlePings--
		l.ping(false)
	}
}

// linkTicks are a link's timers, used only by the monitor. They advance by ticks, so that a node that was itself
// suspended, and has unread input, does not consider all its peers dead.
type linkTicks struct {
	silent   time.Duration // since the last sign of the peer
	pinged   time.Duration // the part of silent with a ping outstanding or the queue full
	mute     time.Duration // since the last request was sent, while any is unanswered
	unpinged time.Duration // since the last ping behind a backlog
	lastID   uint64        // the id of the last request sent
}

// countTick advances l.ticks, and reports whether a request is waiting for its reply.
func (l *link) countTick() (busy bool) {
	heard := l.heard.Swap(false)
	t := &l.ticks
	l.mu.Lock()
	defer l.mu.Unlock()
	t.unpinged += tickEvery
	t.mute += tickEvery
	if len(l.pending) <= l.pings || l.id != t.lastID {
		t.mute = 0
		t.lastID = l.id
	}
	t.silent += tickEvery
	if heard {
		t.silent = 0
		t.pinged = 0
	} else if l.pings > 0 || l.out.Full() { // a full queue has no room for a ping, and counts as one
		t.pinged += tickEvery
	}
	return len(l.pending)+len(l.awaits) > 0
}

// ping sends a ping, unless one is outstanding and it is not meant as a keepalive. The reply marks the peer as up,
// and is a sample of its clock and of the round trip, unless it comes on a bypass.
func (l *link) ping(keepalive bool) {
	if l.countPing(1) > 1 && !keepalive {
		l.countPing(-1)
		return
	}
	p := l.peer.own
	node := l.peer.node
	sent := time.Now()
	ahead, received := l.flow.Backlog(), l.received.Load()
	done := func(f wire.Frame, err error) {
		l.countPing(-1)
		if err != nil {
			return
		}
		took := time.Since(sent)
		l.latency.Note(took)
		if l.bypasses { // it cannot tell whether it has queued behind the first connection's bytes
			return
		}
		l.noteTrip(took, ahead+l.received.Load()-received)
		if p.cfg.Clocks != nil {
			p.cfg.Clocks.record(node, f.Body, sent)
		}
	}
	if l.sendPing(done) != nil {
		l.countPing(-1)
	}
}

// probe sends a ping if the window needs to learn when the last request has arrived.
func (l *link) probe() {
	due := l.flow.TakeProbe()
	if due {
		_ = l.sendPing(func(wire.Frame, error) {}) // the monitor pings too
	}
}

func (l *link) sendPing(done func(wire.Frame, error)) *wire.Error {
	p := l.peer.own
	h := wire.Header{Kind: wire.KindRequest, Op: wire.OpPing, Cluster: p.check, Epoch: p.cfg.Epoch(), Sent: wire.SentAt(p.now())}
	return l.send(&h, nil, call{done: done})
}

// countPing adds n to the pending pings, and returns their number.
func (l *link) countPing(n int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pings += n
	return l.pings
}
