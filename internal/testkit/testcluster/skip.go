package testcluster

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
)

const (
	// skipPatience is how long one deferred call keeps time from being skipped. It may hang, or lack a majority.
	skipPatience = time.Minute
	// skipOvertime is how long Skip waits after its end for the calls that are under way then.
	skipOvertime = time.Second
	// skipPoll is the shortest time between two looks at the deferred calls.
	skipPoll = 2 * time.Millisecond
)

// calendar is the time of a simulation, which all its sites share.
type calendar struct {
	skips   clustertime.Skips
	outages atomic.Int32 // nodes that a Saboteur is about to restart: nobody knows their timers meanwhile

	mu    sync.Mutex
	sites []*Cluster
}

func (cal *calendar) add(site *Cluster) {
	cal.mu.Lock()
	defer cal.mu.Unlock()
	cal.sites = append(cal.sites, site)
}

func (cal *calendar) allSites() []*Cluster {
	cal.mu.Lock()
	defer cal.mu.Unlock()
	return slices.Clone(cal.sites)
}

// Now is time.Now, plus what Skip has left out.
func (c *Cluster) Now() time.Time { return time.Now().Add(c.spec.Skips.Total()) }

// Skip lets d pass for all sites. While no deferred call is under way, their time leaps to the next that is due.
// time.Now and the nodes' timeouts take no part in the leaps.
func (c *Cluster) Skip(d time.Duration) {
	c.t.Helper()
	c.World()
	c.Logf("skip %v", d)
	end := c.Now().Add(d)
	latest := end.Add(skipOvertime)
	c.calendar.awaitCapabilities(min(d, skipPatience))
	look := lookout{calendar: c.calendar}
	lastLeap := time.Now()
	for c.t.Context().Err() == nil {
		time.Sleep(skipPause(time.Since(lastLeap)))
		if c.calendar.outages.Load() > 0 {
			latest = end.Add(skipPatience) // what the outage delays is still to run
			continue
		}
		left := end.Sub(c.Now()).Truncate(time.Microsecond)
		idle := look.idleFor(max(left, time.Microsecond))
		if left <= 0 && idle > 0 || c.Now().After(latest) {
			return
		}
		if idle > 0 {
			c.calendar.leap(idle)
			lastLeap = time.Now()
		}
	}
}

// awaitCapabilities waits up to limit until the nodes know each other's capabilities. A release that has just been
// deployed would else come into use only after the skipped time.
func (cal *calendar) awaitCapabilities(limit time.Duration) {
	began := time.Now()
	for time.Since(began) < limit && slices.ContainsFunc(cal.allSites(), (*Cluster).hasOutdatedCapabilities) {
		time.Sleep(skipPause(time.Since(began)))
	}
}

func (c *Cluster) hasOutdatedCapabilities() bool {
	return slices.ContainsFunc(c.sleepers(), func(parts *view.Cluster) bool {
		return len(outdatedCapabilities(parts.Meta.State(), c.Nodes())) > 0
	})
}

// skipPause is the time until the next look, which grows with the wait so far.
func skipPause(waited time.Duration) time.Duration {
	return min(max(waited/20, skipPoll), skipOvertime/10)
}

func (cal *calendar) leap(d time.Duration) {
	cal.skips.Add(d)
	for _, site := range cal.allSites() {
		for _, parts := range site.sleepers() {
			parts.Clocks.Timeline().Sleeper().Wake()
		}
		for _, n := range site.Nodes() {
			n.Alarms().Wake()
		}
	}
}

// lookout finds out for how long a simulation has nothing to do.
type lookout struct {
	*calendar
	underWay map[clustertime.Due]time.Time // since when, as of the last look
}

// idleFor returns the time until the next deferred call, up to limit; 0 if one is under way, or an index is being filled.
func (l *lookout) idleFor(limit time.Duration) time.Duration {
	underWay := make(map[clustertime.Due]time.Time)
	for _, site := range l.allSites() {
		waits := site.dueCalls()
		for _, fill := range site.indexFills() {
			waits[fill] = 0
		}
		for call, wait := range waits {
			if wait > 0 {
				limit = min(limit, wait)
				continue
			}
			since, known := l.underWay[call]
			if !known {
				since = time.Now()
			}
			underWay[call] = since
			if time.Since(since) < skipPatience {
				limit = 0
			}
		}
	}
	l.underWay = underWay
	return limit
}

// dueCalls returns the first call of each lane and alarm, and the time until it is due. Of a partition that has a leader it
// asks no follower, since those learn late what has run.
func (c *Cluster) dueCalls() map[clustertime.Due]time.Duration {
	type partition struct {
		service string
		index   int
	}
	nodes := c.sleepers()
	leaders := make(map[partition][]*view.Cluster)
	for _, parts := range nodes {
		groups, _ := parts.Vnodes.Groups()
		for _, g := range groups {
			p := partition{g.Service, int(g.Partition)}
			if g.Leads {
				leaders[p] = append(leaders[p], parts)
			}
		}
	}
	waits := make(map[clustertime.Due]time.Duration)
	for _, parts := range nodes {
		for _, call := range parts.Clocks.Timeline().Sleeper().Due() {
			led := leaders[partition{call.Service, call.Partition}]
			if len(led) == 0 || slices.Contains(led, parts) {
				waits[call] = call.At.Sub(parts.Clocks.Now())
			}
		}
	}
	for _, n := range c.Nodes() {
		if parts := n.Parts(); parts != nil {
			for _, call := range n.Alarms().Due() {
				waits[call] = call.At.Sub(parts.Clocks.Now())
			}
		}
	}
	return waits
}

// indexFills describes each index that is being filled as a call that is under way. A fill runs on the nodes' own
// clocks, so a leap would leave it as unfinished as it was.
func (c *Cluster) indexFills() (fills []clustertime.Due) {
	for _, n := range c.Nodes() {
		for _, id := range n.UnfilledIndexes() {
			fills = append(fills, clustertime.Due{Service: id.Service, Lane: id.Capability()})
		}
	}
	return fills
}

// sleepers returns the parts of the nodes that run vnodes.
func (c *Cluster) sleepers() (all []*view.Cluster) {
	for _, n := range c.Nodes() {
		if parts := n.Parts(); parts != nil && parts.Clocks.Timeline().Sleeper() != nil {
			all = append(all, parts)
		}
	}
	return all
}
