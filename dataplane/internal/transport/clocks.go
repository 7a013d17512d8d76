package transport

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Of these only clockWait waits for a peer; Peers.AwaitTime extends it. A sample carries its own error of half a round trip.
const (
	clockEvery  = 500 * time.Millisecond // interval between samples of a peer's clock
	clockFresh  = 4 * clockEvery         // how long a peer's reported cluster time stays valid
	clockSlack  = 250 * time.Millisecond // skew allowed between members: half of what a stamp may be ahead
	clockSlew   = 8                      // cluster time is slewed by at most 1/clockSlew of elapsed time
	clockDrift  = 1000                   // a sample's error grows by 1/clockDrift of its age
	clockWait   = time.Second            // how long a node that starts waits for the others' time
	clockLatest = 1 << 58                // largest valid time, in microseconds

	clockReportSize    = 16 // size of the clock report in a ping reply, without the stamps' time
	clockReportLead    = 32 // size of a clock report that includes the stamps' time
	clockReportHorizon = 40 // size of one that includes the horizon too
	clockReportFull    = 49 // size of one that also includes the settled floor
)

// Clocks keeps the cluster time. It follows the median of the members' wall clocks, so one wrong clock
// affects no node, not even its own. Every ping reply carries:
//
//	wall u64 | agreed u64, 0 while unsure | meet u64 | held u64 | horizon u64 | settled u64 | heard all u8
//
// Times are microseconds since 1970. Meet and held are those of package clustertime, and clocks_horizon.go explains
// the rest. The reports of older versions end after agreed, held or horizon.
//
// Cluster time runs on the monotonic clock and is adjusted twenty times a second:
//
//	unsure ─a sure peer was heard→ sure: takes the time of the sure ones
//	   └──more than half of all members were heard→ sure: takes the median of the wall clocks
//
// From then on it slews towards the median by an eighth of elapsed time, which keeps all nodes within each
// other's bounds. It steps if most members' clocks were set to one time, and a node jumps if it is far from
// most others, as after a suspend. It stays sure, because it remembers the clocks of unreachable members.
//
// Of two middle clocks the earlier counts: stamps from the future would hide later writes, while stamps
// from the past are harmless. A lone node follows its own clock.
type Clocks struct {
	wall func() time.Time
	born time.Time
	line *clustertime.Timeline
	off  atomic.Int64  // how far this node's wall clock is from the members' median, in microseconds
	ok   chan struct{} // closed when sure

	mu       sync.Mutex // held for arithmetic only
	heard    map[ring.NodeID]clockSample
	sure     bool
	adjusted time.Duration // when adjust was last called, since born
	lastOwn  int64         // the result of own then
	farUntil time.Duration // when a far step is due, since born; 0 if none waits
	news     bool          // see takeNews
	state    ClockState
	horizons horizons
}

// clockSample is a measurement of a peer's clock. Times are in microseconds.
type clockSample struct {
	wall   int64         // the peer's wall clock minus the time since born
	within int64         // error bound of wall: half the round trip
	at     time.Duration // when wall was measured, since born

	agreed   int64         // the peer's cluster time minus ours, moved towards 0 by the error bound
	agreedAt time.Duration // when agreed was measured; 0 if the peer is not sure

	// As reported.
	meet, held, horizon, settled int64
	heardAll                     bool
}

// fresh reports whether the peer's cluster time is known.
func (s *clockSample) fresh(passed time.Duration) bool {
	return s.agreedAt > 0 && passed-s.agreedAt < clockFresh
}

// NewClocks returns Clocks that start at the local time. wall is the machine's clock, time.Now if nil.
func NewClocks(wall func() time.Time) *Clocks {
	if wall == nil {
		wall = time.Now
	}
	c := &Clocks{wall: wall, born: time.Now(), ok: make(chan struct{}), heard: make(map[ring.NodeID]clockSample)}
	c.horizons.due = make(chan struct{}, 1)
	c.lastOwn = c.own(0)
	c.line = clustertime.New(time.UnixMicro(c.lastOwn))
	return c
}

// Now returns the cluster time.
func (c *Clocks) Now() time.Time { return c.line.Read().Time }

// Timeline returns the cluster time together with that of stamps.
func (c *Clocks) Timeline() *clustertime.Timeline { return c.line }

// base returns the cluster time minus the time since born.
func (c *Clocks) base() int64 {
	return c.line.Unskipped().UnixMicro() - time.Since(c.born).Microseconds()
}

// Offset is how far this node's wall clock is ahead of the members' median.
func (c *Clocks) Offset() time.Duration { return time.Duration(c.off.Load()) * time.Microsecond }

// Sure reports whether this node has learned the cluster time. It takes no lock.
func (c *Clocks) Sure() bool {
	select {
	case <-c.ok:
		return true
	default:
		return false
	}
}

// own returns this node's wall clock minus the time since born.
func (c *Clocks) own(passed time.Duration) int64 { return c.wall().UnixMicro() - passed.Microseconds() }

// report encodes the clock report for a ping reply.
func (c *Clocks) report() []byte {
	c.mu.Lock()
	sure, h := c.sure, c.horizons
	c.mu.Unlock()
	r := c.line.Read()
	var agreed int64
	if sure {
		agreed = max(c.line.Unskipped().UnixMicro(), 1)
	}
	b := make([]byte, 0, clockReportFull)
	for _, t := range []int64{c.wall().UnixMicro(), agreed, r.Meet, reportMicros(c.line.Held()), h.highest, h.settled} {
		b = binary.BigEndian.AppendUint64(b, uint64(max(t, 0)))
	}
	if h.heardAll {
		return append(b, 1)
	}
	return append(b, 0)
}

// record stores node's clock report, from a ping sent at sent. Older versions send none.
func (c *Clocks) record(node ring.NodeID, told []byte, sent time.Time) {
	if len(told) < clockReportSize {
		return
	}
	wall := int64(binary.BigEndian.Uint64(told))
	agreed := int64(binary.BigEndian.Uint64(told[8:]))
	if wall < 0 || wall > clockLatest || agreed < 0 || agreed > clockLatest {
		return
	}
	took := time.Since(sent)
	asked := sent.Sub(c.born)
	half := (took / 2).Microseconds()
	middle := asked.Microseconds() + half
	seen := clockSample{wall: wall - middle, within: half, at: asked + took}
	if len(told) >= clockReportLead {
		meet := binary.BigEndian.Uint64(told[16:])
		held := binary.BigEndian.Uint64(told[24:])
		if meet > clockLatest || held > clockLatest {
			return
		}
		seen.meet = int64(meet)
		seen.held = int64(held)
	}
	if len(told) >= clockReportHorizon {
		horizon := binary.BigEndian.Uint64(told[32:])
		if horizon > clockLatest {
			return
		}
		seen.horizon = int64(horizon)
		seen.settled = seen.horizon
	}
	if len(told) >= clockReportFull {
		seen.settled = int64(min(binary.BigEndian.Uint64(told[40:]), uint64(seen.horizon)))
		seen.heardAll = told[48] == 1
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	old, known := c.heard[node]
	if known && old.better(&seen) {
		seen.wall = old.wall
		seen.within = old.within
		seen.at = old.at
	}
	c.news = c.news || known && distance(old.wall, seen.wall) > clockStep.Microseconds()
	if agreed > 0 {
		apart := agreed - middle - c.base() // accurate to half the round trip
		seen.agreed = max(apart-half, 0) + min(apart+half, 0)
		seen.agreedAt = asked + took
	}
	c.heard[node] = seen
}

// better reports whether s, allowing for drift, is more precise than the new sample. If the two
// contradict each other, the clock was stepped and the new sample wins.
func (s *clockSample) better(now *clockSample) bool {
	within := s.within + (now.at-s.at).Microseconds()/clockDrift
	return within < now.within && distance(s.wall, now.wall) <= within+now.within
}

// adjust updates the cluster time. members excludes this node.
func (c *Clocks) adjust(members []ring.NodeID) {
	passed := time.Since(c.born)
	c.mu.Lock()
	defer c.mu.Unlock()
	since := passed - c.adjusted
	c.adjusted = passed
	maps.DeleteFunc(c.heard, func(node ring.NodeID, _ clockSample) bool { return !slices.Contains(members, node) })
	own := c.own(passed)
	c.news = c.news || distance(own, c.lastOwn) > clockStep.Microseconds()
	c.lastOwn = own
	walls := []int64{own}
	group := make([]int64, 0, len(c.heard)+1)
	for _, s := range c.heard {
		walls = append(walls, s.wall)
		if s.fresh(passed) {
			group = append(group, s.agreed)
		}
	}
	slices.Sort(walls)
	median := walls[(len(walls)-1)/2]
	c.off.Store(own - median)

	slices.Sort(group)
	apart := median - c.base()
	c.state = ClockState{Agreed: c.mostAgree(own, median, len(members)+1)}
	wasSure := c.sure
	if !wasSure {
		c.compareHorizons(passed)
	}
	switch {
	case !c.sure && len(group) > 0:
		by := group[len(group)/2]
		c.becomeSure(by, c.meetAt(by, passed))
	case !c.sure && 2*len(walls) > len(members)+1:
		c.becomeSure(apart, 0)
	default:
		c.follow(apart, group, passed, since)
	}
	if c.state.StepsIn == 0 {
		c.farUntil = 0
	}
	c.state.Apart = time.UnixMicro(median).Sub(time.UnixMicro(c.base()))
	if c.sure {
		c.keepStampsAhead(len(members)+1, passed)
	}
	c.keepFloor(len(members))
	if c.sure && !wasSure {
		close(c.ok) // only now, since writes that wait for it need the floor
	}
}

// follow moves the cluster time towards the median of the wall clocks, which is apart from it, or to the time of most
// members. group has those of the peers, relative to this node's. mu is held.
func (c *Clocks) follow(apart int64, group []int64, passed, since time.Duration) {
	steps := c.state.Agreed && c.line.Enabled()
	stepped := func(from int64) bool { return distance(apart, from) > clockStep.Microseconds() }
	if steps && stepped(0) && c.mayStep(apart, passed) {
		c.line.Step(apart)
		c.forgetAgreed()
		return
	}
	group = append(group, 0) // this node's
	slices.Sort(group)
	others := group[len(group)/2]
	early := steps && !stepped(0) && stepped(others) // the others have yet to take the step
	if distance(others, 0) > clockSlack.Microseconds() && !early {
		c.line.Rejoin(others, c.meetAt(others, passed))
		c.forgetAgreed()
		return
	}
	if c.state.StepsIn == 0 { // else the clocks may be about to return
		most := since.Microseconds() / clockSlew
		c.line.Slew(time.Duration(min(max(apart, -most), most)) * time.Microsecond)
	}
}

// forgetAgreed discards the peers' offsets from a cluster time that has stepped. mu is held.
func (c *Clocks) forgetAgreed() {
	for node, s := range c.heard {
		s.agreedAt = 0
		c.heard[node] = s
	}
}

// becomeSure replaces this node's guess by the cluster's times, as Timeline.Start takes them. mu is held.
//
// Stamps without a lead came from this node's own clock, which may be wrong, and are forgotten. A lead comes from the
// floor or from accepted records. The node may have acknowledged writes under it, so later stamps must stay above those.
func (c *Clocks) becomeSure(by, meet int64) {
	guess := c.line.Read()
	c.line.Start(by, meet)
	if guess.Lead() > 0 {
		c.line.Accept(guess.Stamps())
	}
	c.forgetAgreed()
	c.sure = true
}

// await returns when this node is sure of the time, when no peer is up, or after clockWait.
func (c *Clocks) await(ctx context.Context, anybodyUp func() bool) {
	ctx, cancel := context.WithTimeout(ctx, clockWait)
	defer cancel()
	for anybodyUp() {
		select {
		case <-time.After(tickEvery):
		case <-c.ok:
			return
		case <-ctx.Done():
			return
		}
	}
}

func distance(a, b int64) int64 { return max(a-b, b-a) }
