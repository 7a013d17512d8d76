package testcluster

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	vnodehost "github.com/ringcore/ringcore/vnodes/host"
)

const (
	// idleTime is how long nothing must be under way. It covers the moment between a commit and the call that it starts.
	idleTime = 20 * time.Millisecond
	// stuckTime is after how long work without progress no longer counts as under way. It exceeds the longest pause
	// between two tries of a delivery.
	stuckTime = 10 * time.Second
)

// AwaitIdle waits until nothing is under way at any site: no timer is due, no message or task is on its way,
// and every replica has applied what is committed. Call it before reading an exact value that such work changes.
//
// It does not wait for calls that are due later or paused. Work that cannot go on, such as a message for a dead node,
// delays it by stuckTime. For changes of members, see Settle.
func (c *Cluster) AwaitIdle() {
	c.t.Helper()
	c.World()
	firstSeen := make(map[string]time.Time)
	lastBusy := time.Now()
	Eventually(c.t, "nothing is under way", func() error {
		var moving []string
		for _, work := range c.calendar.underWay() {
			if firstSeen[work].IsZero() {
				firstSeen[work] = time.Now()
			}
			if time.Since(firstSeen[work]) < stuckTime {
				moving = append(moving, work)
				lastBusy = time.Now()
			}
		}
		if time.Since(lastBusy) < idleTime {
			return fmt.Errorf("%q", moving)
		}
		return nil
	})
}

// underWay describes each piece of unfinished work. A description changes when its work makes progress.
func (cal *calendar) underWay() (work []string) {
	for _, site := range cal.allSites() {
		work = append(work, site.unapplied()...)
		for call, wait := range site.dueCalls() {
			if wait <= 0 {
				work = append(work, fmt.Sprintf("%s/%d has a call of %v in lane %q", call.Service, call.Partition, call.At, call.Lane))
			}
		}
	}
	return work
}

// unapplied describes the replicas whose records lack an entry that any replica's log has.
func (c *Cluster) unapplied() (work []string) {
	type partition struct {
		service string
		index   ring.Partition
	}
	var replicas []vnodehost.GroupStatus
	for _, parts := range c.sleepers() {
		groups, _ := parts.Vnodes.Groups()
		replicas = append(replicas, groups...)
	}
	last := make(map[partition]uint64)
	for _, g := range replicas {
		p := partition{g.Service, g.Partition}
		last[p] = max(last[p], g.Last)
	}
	for _, g := range replicas {
		if g.Applied < last[partition{g.Service, g.Partition}] {
			work = append(work, fmt.Sprintf("a replica of %s/%d has applied only %d entries", g.Service, g.Partition, g.Applied))
		}
	}
	return work
}

// Pending calls AwaitIdle, and then adds up the nodes' counts of a service's deferred calls. Service and Overdue are
// left zero.
func (c *Cluster) Pending(service string) (sum vnodehost.DeferredStatus) {
	c.t.Helper()
	c.AwaitIdle()
	for _, parts := range c.sleepers() {
		for _, s := range parts.Vnodes.Deferred() {
			if s.Service != service {
				continue
			}
			sum.Timers += s.Timers
			sum.Messages += s.Messages
			sum.Tasks += s.Tasks
			sum.Parked += s.Parked
			sum.Bytes += s.Bytes
			sum.Backlog = max(sum.Backlog, s.Backlog)
		}
	}
	return sum
}
