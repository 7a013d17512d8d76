package dataplane

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// tend expires deadlines, pings silent peers and probes down ones, until Close. It is the one
// timer for all requests.
func (p *Peers) tend() {
	wrong := false // whether this node's wall clock is off
	tick := time.NewTimer(untilTick(tendEvery))
	defer tick.Stop()
	nextProbe, nextClock := p.now(), p.now()
	for {
		changed := p.liveness.Changed()
		select {
		case <-p.ctx.Done():
			return
		case <-changed: // gossip may think a peer dead that answers us: ask it now
			nextProbe = p.now()
		case <-tick.C:
			tick.Reset(untilTick(tendEvery))
			now := p.now()
			idle := idlePings
			for _, x := range p.list() { // in another order each time
				if x.tend(now, idle > 0) {
					idle--
				}
			}
		}
		if now := p.now(); now >= nextProbe {
			nextProbe = now + redialWait
			p.probe()
		}
		if now := p.now(); p.cfg.Clocks != nil {
			if now >= nextClock {
				nextClock = now + clockEvery
				p.askTime()
			}
			wrong = p.tendClocks(wrong)
		}
	}
}

// AwaitTime returns when this node has learned the cluster time, when no peer is up, or after a
// second. In the last two cases the node keeps its own estimate.
func (p *Peers) AwaitTime(ctx context.Context) {
	p.probe()
	p.cfg.Clocks.await(ctx, func() bool { return slices.ContainsFunc(p.cfg.Members(), p.liveness.MaybeUp) })
}

// askTime asks members what time it is: all of them until this node is sure of it, then some.
func (p *Peers) askTime() {
	up := slices.DeleteFunc(slices.Clone(p.cfg.Members()), func(node ring.NodeID) bool { return !p.liveness.Up(node) }) // others are probed
	if p.cfg.Clocks.isSure() && len(up) > clocksAsked {
		rand.Shuffle(len(up), func(i, j int) { up[i], up[j] = up[j], up[i] })
		up = up[:clocksAsked]
	}
	for _, node := range up {
		p.peer(node).askTime()
	}
}

// tendClocks adjusts the cluster time. It returns whether this node's wall clock is off, and
// logs when that changes.
func (p *Peers) tendClocks(wrong bool) bool {
	members := p.cfg.Members()
	if members == nil {
		return wrong
	}
	p.cfg.Clocks.adjust(members)
	off := p.cfg.Clocks.Offset()
	now := off.Abs() > clockSlack
	switch {
	case now && !wrong:
		p.log.Warn("wall clock differs from the members' median: set it", "elapsed", off)
	case wrong && !now:
		p.log.Info("wall clock is right again", "elapsed", off)
	}
	return now
}

// probe probes every member that is not up, and redials those that came up during a pending dial.
func (p *Peers) probe() {
	for _, node := range p.cfg.Members() {
		if p.liveness.Up(node) {
			p.peer(node).reach()
			continue
		}
		if _, known := p.cfg.Resolve(node); known {
			p.peer(node).probe()
		}
	}
}
