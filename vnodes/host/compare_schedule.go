package host

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	urgentAtOnce = 2   // concurrent urgent comparisons
	urgentTries  = 20  // after that it waits for the next round
	roundShare   = 0.9 // of the interval, over which a round is spread
	mergeRounds  = 3   // most passes over a partition's replicas
	listingRest  = 4   // a round rests that many times as long as a listing that found nothing
	urgentTick   = 250 * time.Millisecond
)

// antiEntropy decides when partitions are compared: in periodic rounds, urgently when a
// replica has probably missed writes, and on an operator's request.
type antiEntropy struct {
	*env
	slots    *slotTable
	comparer *comparer
	gc       *tombstoneGC

	mu     sync.Mutex
	urgent map[ring.Partition]urgency
	runs   []*RepairRun // oldest first; mu guards their fields too
}

func newAntiEntropy(e *env, slots *slotTable, c *comparer, gc *tombstoneGC) *antiEntropy {
	return &antiEntropy{env: e, slots: slots, comparer: c, gc: gc, urgent: make(map[ring.Partition]urgency)}
}

// urgency says when an urgent comparison is due, and how often it has failed.
type urgency struct {
	at     time.Time
	tries  int
	wait   *backoff // between tries; nil before the first
	second bool     // a repeat for records that were too recent the first time
}

// suspect schedules a comparison of p after SettleTime, when the missed write can no longer be
// in flight.
func (ae *antiEntropy) suspect(p ring.Partition) {
	if ae.cfg.CompareEvery < 0 {
		return
	}
	ae.mu.Lock()
	defer ae.mu.Unlock()
	u, waits := ae.urgent[p]
	if !waits {
		u.at = time.Now().Add(ae.cfg.SettleTime)
	}
	u.second = false
	ae.urgent[p] = u
}

// compareSoon schedules urgent comparisons at once.
func (ae *antiEntropy) compareSoon(all []ring.Partition) {
	if ae.cfg.CompareEvery < 0 {
		return
	}
	ae.mu.Lock()
	defer ae.mu.Unlock()
	for _, p := range all {
		ae.urgent[p] = urgency{}
	}
}

// sharedPartitions are those that node holds together with other replicas.
func sharedPartitions(r *ring.Ring, node ring.NodeID) (all []ring.Partition) {
	for p := range r.Assignments {
		if p := ring.Partition(p); r.Place(p, node) >= 0 && len(r.Assignments[p].Replicas) > 1 {
			all = append(all, p)
		}
	}
	return all
}

// drives reports whether this node is the first replica of p that is up.
func (ae *antiEntropy) drives(r *ring.Ring, p ring.Partition) bool {
	return r.FirstUp(p, func(node ring.NodeID) bool { return node == ae.node || ae.cfg.Up(node) }) == ae.node
}

// runRounds compares all partitions that this node drives, a round each
// interval, until Close.
func (ae *antiEntropy) runRounds() {
	every := ae.cfg.CompareEvery
	if !pause(ae.ctx, every/2+rand.N(every/2+1)) { // jitter, for nodes that start together
		return
	}
	for begun := time.Now(); ae.ctx.Err() == nil; begun = time.Now() {
		ae.round(every)
		ae.gc.collectInMemory()
		pause(ae.ctx, time.Until(begun.Add(every)))
	}
}

// round compares the partitions that this node drives, evenly spread over a
// part of every, then raises their watermarks.
func (ae *antiEntropy) round(every time.Duration) {
	r := ae.slots.ring()
	var mine []ring.Partition
	for _, p := range sharedPartitions(r, ae.node) {
		if ae.drives(r, p) {
			mine = append(mine, p)
		}
	}
	if len(mine) == 0 {
		return
	}
	watermarks := ae.gc.beginRound(ae.ctx)
	rest := time.Duration(float64(every) * roundShare / float64(len(mine)))
	for _, p := range mine {
		begun := time.Now()
		o, err := ae.comparer.compare(p)
		if err != nil {
			ae.log.Debug("replicas not compared", "partition", p, "err", err)
		}
		if o.whole() {
			watermarks.add(p, o.gen)
		}
		wait := time.Until(begun.Add(rest))
		if o.tally.Moved() == 0 { // a key that is written all the time causes such a listing in every round
			wait = max(wait, listingRest*o.tally.listing)
		}
		if !pause(ae.ctx, wait) {
			return
		}
	}
	watermarks.raise(ae.ctx)
}

// runUrgent runs the urgent comparisons, until Close.
func (ae *antiEntropy) runUrgent() {
	up := make(map[ring.NodeID]bool)
	places := make(chan struct{}, urgentAtOnce)
	var workers sync.WaitGroup
	defer workers.Wait()
	for pause(ae.ctx, untilTick(urgentTick)) {
		ae.noticeReturns(up)
		for p, u := range ae.takeUrgent() {
			select {
			case places <- struct{}{}:
			case <-ae.ctx.Done():
				return
			}
			workers.Go(func() {
				ae.compareUrgent(p, u)
				<-places
			})
		}
	}
}

// noticeReturns schedules the partitions shared with nodes that have come back. up is their
// state at the last call.
func (ae *antiEntropy) noticeReturns(up map[ring.NodeID]bool) {
	r := ae.slots.ring()
	for _, node := range ae.transfers.Others() {
		was, known := up[node]
		is := ae.cfg.Up(node)
		if up[node] = is; !is || was || !known {
			continue
		}
		var shared []ring.Partition
		for _, p := range sharedPartitions(r, ae.node) {
			if r.Place(p, node) >= 0 && ae.drives(r, p) {
				shared = append(shared, p)
			}
		}
		ae.compareSoon(shared)
	}
}

// takeUrgent takes out what is due.
func (ae *antiEntropy) takeUrgent() map[ring.Partition]urgency {
	now := time.Now()
	ae.mu.Lock()
	defer ae.mu.Unlock()
	taken := make(map[ring.Partition]urgency)
	for p, u := range ae.urgent {
		if !u.at.After(now) {
			taken[p] = u
			delete(ae.urgent, p)
		}
	}
	return taken
}

// compareUrgent compares p. It retries later if a replica is catching up or moving, and once
// more if records were too recent to judge.
func (ae *antiEntropy) compareUrgent(p ring.Partition, u urgency) {
	o, err := ae.comparer.compare(p)
	var wait time.Duration
	switch {
	case err == nil && o.young > 0 && !u.second:
		u, wait = urgency{second: true}, ae.cfg.SettleTime
	case err == nil || u.tries == urgentTries:
		return
	default:
		ae.log.Debug("replicas not compared yet", "partition", p, "err", err)
		if u.wait == nil {
			u.wait = newBackoff(urgentTick, 5*time.Second)
		}
		wait = u.wait.delay()
		u.tries++
	}
	u.at = time.Now().Add(wait)
	ae.mu.Lock()
	defer ae.mu.Unlock()
	if _, again := ae.urgent[p]; !again {
		ae.urgent[p] = u
	}
}
