package repair

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// MergeRounds is the most passes of one comparison over a partition's replicas.
const MergeRounds = 3

const (
	urgentAtOnce = 2   // concurrent urgent comparisons
	urgentTries  = 20  // after that it waits for the next round
	roundShare   = 0.9 // of the interval, over which a round is spread
	listingRest  = 4   // a round rests that many times as long as a listing that found nothing
	urgentTick   = 250 * time.Millisecond
)

// antiEntropy decides when partitions are compared: in periodic rounds, urgently when a
// replica has probably missed writes, and on an operator's request.
type antiEntropy struct {
	*env.Env
	slots    *slot.Table
	comparer *comparer
	gc       *tombstoneGC

	mu     sync.Mutex
	urgent map[ring.Partition]urgency
	runs   []*RepairRun // oldest first; mu guards their fields too
}

// urgency says when an urgent comparison is due, and how often it has failed.
type urgency struct {
	at     time.Time
	tries  int
	second bool // a repeat for records that were too recent the first time
}

// Suspect schedules a comparison of p after SettleTime, when the missed write can no longer be
// in flight.
func (ae *antiEntropy) Suspect(p ring.Partition) {
	if ae.Config.CompareEvery < 0 {
		return
	}
	ae.mu.Lock()
	defer ae.mu.Unlock()
	u, waits := ae.urgent[p]
	if !waits {
		u.at = time.Now().Add(ae.Config.SettleTime)
	}
	u.second = false
	ae.urgent[p] = u
}

// compareSoon schedules urgent comparisons at once.
func (ae *antiEntropy) compareSoon(all []ring.Partition) {
	if ae.Config.CompareEvery < 0 {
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

// solePartitions are those whose watermarks may rise without a comparison, since only this node holds them. A lone node
// needs no watermarks, and during a conversion a former replica may still have records.
func (ae *antiEntropy) solePartitions(r *ring.Ring) (all []ring.Partition) {
	if len(ae.Transfers.Others()) == 0 || len(r.Policy.Pending) > 0 {
		return nil
	}
	for p := range ring.Partition(r.Q()) {
		if r.Place(p, ae.Node) >= 0 && len(r.Assignments[p].Replicas) == 1 {
			all = append(all, p)
		}
	}
	return all
}

// drives reports whether this node is the first replica of p that is up.
func (ae *antiEntropy) drives(r *ring.Ring, p ring.Partition) bool {
	return r.FirstUp(p, func(node ring.NodeID) bool { return node == ae.Node || ae.Config.Up(node) }) == ae.Node
}

// runRounds compares all partitions that this node drives, a round each
// interval, until Close.
func (ae *antiEntropy) runRounds() {
	every := ae.Config.CompareEvery
	if !system.Sleep(ae.Ctx, every/2+system.Below(every/2+1)) { // jitter, for nodes that start together
		return
	}
	for begun := time.Now(); ae.Ctx.Err() == nil; begun = time.Now() {
		ae.round(every)
		ae.gc.collectInMemory()
		system.Sleep(ae.Ctx, time.Until(begun.Add(every)))
	}
}

// round compares the partitions that this node drives, evenly spread over a
// part of every, then raises their watermarks.
func (ae *antiEntropy) round(every time.Duration) {
	r := ae.slots.Ring()
	var mine []ring.Partition
	for _, p := range sharedPartitions(r, ae.Node) {
		if ae.drives(r, p) {
			mine = append(mine, p)
		}
	}
	sole := ae.solePartitions(r)
	if len(mine)+len(sole) == 0 {
		return
	}
	watermarks := ae.gc.beginRound(ae.Ctx)
	for _, p := range sole {
		watermarks.add(p, r.Gen(p))
	}
	rest := time.Duration(float64(every) * roundShare / float64(max(len(mine), 1)))
	for _, p := range mine {
		begun := time.Now()
		o, err := ae.comparer.compare(p)
		if err != nil {
			ae.Log.Debug("replicas not compared", "partition", p, "err", err)
		}
		if !o.whole() && len(watermarks.without) > 0 { // the first try has repaired what it could of those
			o, _ = ae.comparer.compare(p, watermarks.without...) // after an error it is not whole
		}
		if o.whole() {
			watermarks.add(p, o.gen)
		}
		wait := time.Until(begun.Add(rest))
		if o.tally.Moved() == 0 { // a key that is written all the time causes such a listing in every round
			wait = max(wait, listingRest*o.tally.listing)
		}
		if !system.Sleep(ae.Ctx, wait) {
			return
		}
	}
	watermarks.raise(ae.Ctx)
}

// runUrgent runs the urgent comparisons, until Close.
func (ae *antiEntropy) runUrgent() {
	up := make(map[ring.NodeID]bool)
	places := make(chan struct{}, urgentAtOnce)
	var workers sync.WaitGroup
	defer workers.Wait()
	for system.Sleep(ae.Ctx, system.UntilTick(urgentTick)) {
		ae.noticeReturns(up)
		for p, u := range ae.takeUrgent() {
			select {
			case places <- struct{}{}:
			case <-ae.Ctx.Done():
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
	r := ae.slots.Ring()
	for _, node := range ae.Transfers.Others() {
		was, known := up[node]
		is := ae.Config.Up(node)
		up[node] = is
		if !is || was || !known {
			continue
		}
		var shared []ring.Partition
		for _, p := range sharedPartitions(r, ae.Node) {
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
		u = urgency{second: true}
		wait = ae.Config.SettleTime
	case err == nil || u.tries == urgentTries:
		return
	default:
		ae.Log.Debug("replicas not compared yet", "partition", p, "err", err)
		wait = system.Jitter(system.Backoff{First: urgentTick, Limit: 5 * time.Second}.Delay(u.tries))
		u.tries++
	}
	u.at = time.Now().Add(wait)
	ae.mu.Lock()
	defer ae.mu.Unlock()
	if _, again := ae.urgent[p]; !again {
		ae.urgent[p] = u
	}
}
