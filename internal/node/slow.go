package node

import (
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/node/slowness"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// announceTimeout bounds one attempt to commit this node's slowness.
const announceTimeout = 3 * time.Second

// watchPace measures this node, and announces when it is much slower than its peers, until the core closes.
func (c *core) watchPace() {
	var gauge slowness.Gauge
	var judge slowness.Judge
	var found slowness.Finding
	judges := c.self.Can(view.SlownessCapability) > 0
	for system.Sleep(c.ctx, system.UntilTick(slowness.Interval)) {
		if wait := c.n.env.AwaitRunning; wait != nil {
			wait(c.ctx)
		}
		pace := gauge.Add(c.measure())
		pace.Pressed = c.vnodes().Valve().Pressed()
		c.logPressure(c.ownPace().Pressed, pace.Pressed)
		c.pace.Store(&pace)
		if !judges {
			continue
		}
		before := found
		found = judge.Step(pace, func() []slowness.Pace { return c.n.operator.PeerPaces(c.ctx) })
		c.announceSlowness(before, found)
	}
}

// logPressure logs when the disk begins or ends to limit writes.
func (c *core) logPressure(before, pressed bool) {
	switch {
	case pressed == before:
	case pressed:
		c.n.log.Warn("the disk cannot keep up, so writes are slowed down")
	default:
		c.n.log.Info("the disk keeps up again")
	}
}

// ownPace returns the latest pace.
func (c *core) ownPace() (pace slowness.Pace) {
	if last := c.pace.Load(); last != nil {
		pace = *last
	}
	return pace
}

func (c *core) measure() slowness.Reading {
	commits := c.vnodes().CommitTimes()
	trips := c.peers.Trips()
	r := slowness.Reading{
		At: time.Now(), Stalled: c.server.Stalled(), Requests: c.vnodes().Requests(), Trips: make(map[string]time.Duration),
		Commits: commits.Ended, CommitTime: commits.Total, CommitSquares: commits.Squares,
	}
	for _, m := range c.meta.State().Members {
		if m.ID == c.self.ID {
			r.Zone = m.Zone
		} else if !m.Gone() {
			r.Trips[string(m.ID)] = trips[m.ID]
		}
	}
	return r
}

// announceSlowness logs a change of the finding, and keeps the metadata up to date.
func (c *core) announceSlowness(before, found slowness.Finding) {
	switch {
	case found == before:
	case found.Cause == "":
		c.n.log.Info("this node is no longer slow")
	default:
		c.n.log.Warn("this node is much slower than its peers", "kind", found.Cause, "err", found.String())
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.trips.Wait(announceTimeout, roundtrip.Commit))
	defer cancel()
	if err := c.meta.AnnounceSlowness(ctx, metadata.Slowness{Cause: found.Cause, Own: found.Own, Peers: found.Peers}); err != nil {
		c.n.log.Debug("slowness not announced", "err", err) // the next interval tries again
	}
}

// avoidedMembers are the members that one State says are avoided. Requests ask, so they are cached.
type avoidedMembers struct {
	state *metadata.State
	ids   []ring.NodeID
}

// isAvoided reports whether others should lead and coordinate in a member's place, because it drains or is slow. For
// this node, only a drain requested since its start counts.
func (c *core) isAvoided(id ring.NodeID) bool {
	st := c.meta.State()
	last := c.avoided.Load()
	if last == nil || last.state != st {
		last = &avoidedMembers{state: st}
		for _, m := range st.Members {
			m.Draining = m.Draining && m.ID != c.self.ID
			if m.Avoided() {
				last.ids = append(last.ids, m.ID)
			}
		}
		c.avoided.Store(last)
	}
	return slices.Contains(last.ids, id) || c.meta.Draining() && id == c.self.ID
}
