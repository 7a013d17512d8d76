package transport

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	clockEvery  = 500 * time.Millisecond // interval between samples of a peer's clock
	clockFresh  = 4 * clockEvery         // how long a peer's reported cluster time stays valid
	clockSlack  = 250 * time.Millisecond // skew allowed between members: half of what a stamp may be ahead
	clockSlew   = 8                      // cluster time is slewed by at most 1/clockSlew of elapsed time
	clockDrift  = 1000                   // a sample's error grows by 1/clockDrift of its age
	clockWait   = time.Second            // how long a node that starts waits for the others' time
	clockLatest = 1 << 58                // largest valid time, in microseconds

	clockReportSize = 16 // size of the clock report in a ping reply
)

// Clocks keeps the cluster time. It follows the median of the members' wall clocks, so one wrong clock
// affects no node, not even its own. Every ping reply carries:
//
//	wall u64 | agreed u64, 0 while unsure: microseconds since 1970
//
// Cluster time runs on the monotonic clock and is adjusted twenty times a second:
//
//	unsure ─a sure peer was heard→ sure: takes the time of the sure ones
//	   └──more than half of all members were heard→ sure: takes the median of the wall clocks
//
// From then on it slews towards the median by an eighth of elapsed time, which keeps all nodes within each
// other's bounds. A node jumps only if it is far from most others, as after a suspend. It stays sure,
// because it remembers the clocks of unreachable members.
//
// Of two middle clocks the earlier counts: stamps from the future would hide later writes, while stamps
// from the past are harmless. A lone node follows its own clock.
type Clocks struct {
	wall func() time.Time
	born time.Time
	base atomic.Int64  // cluster time at born, in microseconds since 1970
	off  atomic.Int64  // how far this node's wall clock is from the members' median, in microseconds
	ok   chan struct{} // closed when sure

	mu       sync.Mutex // held for arithmetic only
	heard    map[ring.NodeID]clockSample
	sure     bool
	adjusted time.Duration // when adjust was last called, since born
}

// clockSample is a measurement of a peer's clock. Times are in microseconds.
type clockSample struct {
	wall   int64         // the peer's wall clock minus the time since born
	within int64         // error bound of wall: half the round trip
	at     time.Duration // when wall was measured, since born

	agreed   int64         // the peer's cluster time minus ours, moved towards 0 by the error bound
	agreedAt time.Duration // when agreed was measured; 0 if the peer is not sure
}

// NewClocks returns Clocks that start at the local time. wall is the machine's clock, time.Now if nil.
func NewClocks(wall func() time.Time) *Clocks {
	if wall == nil {
		wall = time.Now
	}
	c := &Clocks{wall: wall, born: time.Now(), ok: make(chan struct{}), heard: make(map[ring.NodeID]clockSample)}
	c.base.Store(c.own(0))
	return c
}

// Now returns the cluster time.
func (c *Clocks) Now() time.Time {
	return time.UnixMicro(c.base.Load() + time.Since(c.born).Microseconds())
}

// Offset is how far this node's wall clock is ahead of the members' median.
func (c *Clocks) Offset() time.Duration { return time.Duration(c.off.Load()) * time.Microsecond }

func (c *Clocks) isSure() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sure
}

// own returns this node's wall clock minus the time since born.
func (c *Clocks) own(passed time.Duration) int64 { return c.wall().UnixMicro() - passed.Microseconds() }

// report encodes the clock report for a ping reply.
func (c *Clocks) report() []byte {
	agreed := uint64(0)
	if c.isSure() {
		agreed = uint64(max(c.Now().UnixMicro(), 1))
	}
	b := binary.BigEndian.AppendUint64(make([]byte, 0, clockReportSize), uint64(max(c.wall().UnixMicro(), 0)))
	return binary.BigEndian.AppendUint64(b, agreed)
}

// record stores node's clock report, from a ping sent at sent. Older versions send none.
func (c *Clocks) record(node ring.NodeID, told []byte, sent time.Time) {
	if len(told) < clockReportSize {
		return
	}
	wall, agreed := int64(binary.BigEndian.Uint64(told)), int64(binary.BigEndian.Uint64(told[8:]))
	if wall < 0 || wall > clockLatest || agreed < 0 || agreed > clockLatest {
		return
	}
	took, asked := time.Since(sent), sent.Sub(c.born)
	half := (took / 2).Microseconds()
	middle := asked.Microseconds() + half
	seen := clockSample{wall: wall - middle, within: half, at: asked + took}

	c.mu.Lock()
	defer c.mu.Unlock()
	if old, ok := c.heard[node]; ok && old.better(&seen) {
		seen.wall, seen.within, seen.at = old.wall, old.within, old.at
	}
	if agreed > 0 {
		apart := agreed - middle - c.base.Load() // accurate to half the round trip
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
	walls, group := []int64{own}, make([]int64, 0, len(c.heard)+1)
	for _, s := range c.heard {
		walls = append(walls, s.wall)
		if s.agreedAt > 0 && passed-s.agreedAt < clockFresh {
			group = append(group, s.agreed)
		}
	}
	slices.Sort(walls)
	median := walls[(len(walls)-1)/2]
	c.off.Store(own - median)

	base := c.base.Load()
	switch {
	case !c.sure && len(group) > 0:
		slices.Sort(group)
		c.jump(group[len(group)/2])
		c.becomeSure()
	case !c.sure && 2*len(walls) > len(members)+1:
		c.jump(median - base)
		c.becomeSure()
	default:
		group = append(group, 0) // this node's
		slices.Sort(group)
		if d := group[len(group)/2]; distance(d, 0) > clockSlack.Microseconds() {
			c.jump(d)
			return
		}
		most := since.Microseconds() / clockSlew
		c.base.Store(base + min(max(median-base, -most), most))
	}
}

// jump steps the cluster time, and discards the peers' offsets from the old one. mu is held.
func (c *Clocks) jump(by int64) {
	c.base.Add(by)
	for node, s := range c.heard {
		s.agreedAt = 0
		c.heard[node] = s
	}
}

func (c *Clocks) becomeSure() {
	c.sure = true
	close(c.ok)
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
