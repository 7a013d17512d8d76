package view

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The collection of tombstones is blocked when a watermark is older than both of these.
const (
	blockedAfter       = time.Hour
	blockedAfterRounds = 6 // of anti-entropy
)

// collection is how far the collection of tombstones lags.
type collection struct {
	lag     time.Duration // of the oldest GC watermark
	blocked bool
	down    []string // members, each of which stops it
}

func (c *Cluster) collection() (gc collection) {
	if c.CompareEvery < 0 || len(c.others()) == 0 { // an operator has turned it off, or it needs no watermarks
		return gc
	}
	for _, id := range c.others() {
		if !c.Live.Up(id) {
			gc.down = append(gc.down, c.Name(id))
		}
	}
	slices.Sort(gc.down)
	st := c.Meta.State()
	line := c.Clocks.Timeline()
	now := wire.StampTime(line.StampsAgo(0))
	for p := range ring.Partition(st.Ring.Q()) {
		switch floor := st.Floor(p).Time; {
		case floor > 0:
			ms := (now - min(floor, now)) / wire.StampSpan(time.Millisecond)
			gc.lag = max(gc.lag, time.Duration(ms)*time.Millisecond)
		case len(gc.down) > 0: // since before the first round
			gc.lag = max(gc.lag, line.Steady())
		}
	}
	limit := max(blockedAfter, blockedAfterRounds*c.CompareEvery)
	// After all nodes were off, or their clocks were set, watermarks are old until the next round.
	mayCatchUp := len(gc.down) == 0 && line.Steady() < limit
	gc.blocked = gc.lag > limit && !mayCatchUp
	return gc
}

func (gc collection) warnings() []string {
	if !gc.blocked {
		return nil
	}
	advice := "All members are up, so collection resumes with the next round of anti-entropy, which compares the replicas. " +
		"It waits longer if a leave, a transfer or a repair is unfinished, or if a --hold is set while a node, the archive or a standby lacks a service"
	if len(gc.down) > 0 {
		advice = fmt.Sprintf("Collection needs every member: start %s again, or force-remove any member that is lost for good", strings.Join(gc.down, ", "))
	}
	return []string{fmt.Sprintf("tombstones have not been collected for %v, so deleted records use disk space and slow down listings. %s", gc.lag.Round(time.Minute), advice)}
}

func (gc collection) metrics() []admin.Metric {
	all := []admin.Metric{gauge("tombstones_lag_seconds", "Age of the oldest tombstone GC watermark.", gc.lag.Seconds())}
	if gc.blocked {
		m := gauge("tombstones_blocked", "1 if tombstones cannot be collected. The label names the members that are down.", 1)
		m.Labels = map[string]string{"down": strings.Join(gc.down, ", ")}
		all = append(all, m)
	}
	return all
}
