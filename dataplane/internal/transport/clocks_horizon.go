package transport

import (
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The stamps' time lives in the memory of the running members. If all stop and their clocks are set back, those that
// start first could stamp below a write that only an absent member holds, and that write would later replace theirs.
// Their own records do not tell how late it was, since an idle cluster writes none.
//
// So each member stores a horizon: a time that the stamps have not reached yet. Any majority that starts includes a
// member that was running until the last majority ended, and its horizon is above all stamps up to then. The highest
// horizon is therefore the floor of new stamps (see clustertime.Floor). A member that finds the cluster running takes
// the floor of the others instead, which has usually long passed.
//
// Only a node that is sure of the cluster time stores a horizon, so one wrong clock never raises it.
const (
	horizonEvery = time.Minute // between two writes of the horizon, each of which is one sync
	// horizonMargin is how far ahead the horizon is at least. It covers what a minority writes in that time after it
	// has lost the others. A minority notices that within seconds, and then stores only writes that need no majority.
	horizonMargin = 30 * time.Second
	horizonRetry  = 5 * time.Second // after a write that has failed
)

// horizons is what a node knows of the members' horizons. Times are in microseconds since 1970, and 0 is none.
type horizons struct {
	recalled int64 // what this node had stored when it started
	stored   int64 // what it has stored now
	wanted   int64 // what it should store now
	highest  int64 // among the members that started the cluster time; fixed once this node is sure
	settled  int64 // highest, until all members have heard each other; then the floor that they had

	heardAll bool          // this node has heard all members that it knows
	compared []ring.NodeID // the peers whose reports the floor includes; kept only while this node is unsure
	due      chan struct{} // wakes KeepHorizon
}

// RecallHorizon takes the horizon that this node had stored. It must be called before c is shared.
func (c *Clocks) RecallHorizon(stored time.Time) {
	t := reportMicros(stored)
	c.horizons.recalled = t
	c.horizons.stored = t
	c.horizons.highest = t
	c.horizons.settled = t
}

// KeepHorizon calls store with each new horizon, until ctx ends. store returns when that is durable.
func (c *Clocks) KeepHorizon(ctx context.Context, store func(time.Time) error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.horizons.due:
		}
		c.mu.Lock()
		h := c.horizons
		c.mu.Unlock()
		if !h.outdated() {
			continue
		}
		if store(time.UnixMicro(h.wanted)) != nil {
			system.Sleep(ctx, horizonRetry)
			continue
		}
		c.mu.Lock()
		c.horizons.stored = h.wanted
		c.mu.Unlock()
	}
}

// outdated reports whether the stored horizon is too near, or needlessly far. It is far if the floor was lowered, or
// if it stems from wrong clocks. Were it kept then, each restart would add to it.
func (h *horizons) outdated() bool {
	return distance(h.wanted, h.stored) >= horizonEvery.Microseconds()
}

// Compared reports whether new stamps allow for what node has told of the time, or need not.
func (c *Clocks) Compared(node ring.NodeID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sure || slices.Contains(c.horizons.compared, node)
}

// compareHorizons finds the highest horizon that counts, while this node is unsure. mu is held.
func (c *Clocks) compareHorizons(passed time.Duration) {
	h := &c.horizons
	h.compared = h.compared[:0]
	ofAll := h.recalled
	var sure []clockSample
	for node, s := range c.heard {
		h.compared = append(h.compared, node)
		ofAll = max(ofAll, s.horizon)
		if s.fresh(passed) {
			sure = append(sure, s)
		}
	}
	h.highest, h.settled = ofAll, ofAll
	if len(sure) > 0 {
		h.highest, h.settled = 0, 0
	}
	for _, s := range sure {
		h.highest = max(h.highest, s.horizon)
		h.settled = max(h.settled, s.settled)
	}
}

// keepFloor sets the floor of new stamps, and asks for a horizon above it. peers counts the other members. mu is held.
//
// Once all members have said what they hold, nothing is hidden, and the floor sinks to the newest of those stamps. It
// never rises above the horizon, since a later stamp may stem from one wrong clock. A node that has heard nobody also
// goes only by what it holds: the others may be running, and a lead would put its writes above their later ones.
//
// The floor must stay low when a member joins or restarts, and cannot hear all others. If it rose again, one side of a
// split would take a lead, and its failed tries would replace the writes that the other side has acknowledged. So it
// settles for good, and members that start take it over. That waits until every member says that it has heard all, since
// a node that has just started may not know all members yet.
func (c *Clocks) keepFloor(peers int) {
	h := &c.horizons
	h.heardAll = len(c.heard) == peers
	floor := clustertime.Floor{Present: h.settled, Absent: h.highest}
	allHeardAll := h.heardAll && peers > 0
	if h.heardAll || len(c.heard) == 0 {
		held := reportMicros(c.line.Held())
		for _, s := range c.heard {
			held = max(held, s.held)
			allHeardAll = allHeardAll && s.heardAll
		}
		floor.Present = min(held, h.highest)
	}
	if allHeardAll {
		h.settled = min(h.settled, floor.Present)
	}
	c.line.SetFloor(floor)

	if !c.sure || peers == 0 {
		return
	}
	stamps := max(c.line.Read().Stamps().UnixMicro(), floor.Present)
	h.wanted = stamps + (horizonEvery + horizonMargin).Microseconds()
	if h.outdated() {
		system.Wake(h.due)
	}
}
