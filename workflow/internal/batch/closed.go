package batch

import (
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file keeps the groups that cannot run from holding the places of a batch.
//
// A try has a place from when the batch hands it to the node, where it may wait for a permit. Twenty paused groups would so
// take all places of a Pace{AtOnce: 20}. Two rules prevent that:
//
//   - A try waits in the node only for a while, its patience. It then returns to the batch, untried.
//   - A group is closed while it is paused, and for a while after one of its tries has returned like that, if places are
//     scarce. The tries of a closed group are queued. One of them, the scout, instead waits until the group may be open, and
//     its outcome admits the next.
//
// A try that returns must queue for a permit anew. So the patience of a group doubles each time, and one whose permits are
// merely slow to come gets them in the end.
//
// The batch cannot tell why a permit has not come: a try of the group may hang, or the keeper may be changing. A healthy group
// must not pay for an outage with a closing that is four times as long. So the node watches a closed group, which is open
// again as soon as the node gets a permit for it.
const (
	firstPatience = time.Second
	mostDoublings = 16
	// closedPerPatience makes a group that gets no permits hold a place for a fifth of the time at most.
	closedPerPatience = 4
	longestClosing    = time.Hour
	// scoutPause is the longest that a scout waits, since an operator may lift a pause.
	scoutPause = time.Minute
	// blockedPause is the longest that it waits for a group which is not paused, since a permit may come.
	blockedPause = 2 * time.Second
)

func (g *group) patience() time.Duration { return firstPatience << g.Doublings }

// closedFor returns after how long g may be open; 0 or less if it is open now.
func (gs groups) closedFor(g *group) time.Duration {
	if pause := gs.Tasks().PauseOf(gs.b.Step.Name, g.Name); pause > 0 {
		return min(pause, scoutPause)
	}
	left := time.UnixMicro(g.ClosedUntil).Sub(gs.Tx.Now())
	if left <= 0 || gs.hasSparePlaces() || !gs.Tasks().GroupIsBlocked(gs.b.Step.Name, g.Name) {
		return 0
	}
	return min(left, blockedPause)
}

// sendScout has a try of a closed group wait outside its queue.
func (gs groups) sendScout(g *group, item int, try *waitingTry, closedFor time.Duration) {
	g.Scout = &item
	due := gs.Tx.Now().Add(closedFor).UnixMicro()
	gs.putWaiting(gs.b, min(due, gs.deadline(try)), item, try)
}

// recall notes that an item does not wait any more, which may be the scout.
func (g *group) recall(item int) {
	if g.Scout != nil && *g.Scout == item {
		g.Scout = nil
	}
}

// patienceOf returns that of a try which is handed to the node now; 0 if it may wait there for any time.
func (gs groups) patienceOf(try *waitingTry) time.Duration {
	var patience time.Duration
	if gs.b.Pass.Grouped && gs.b.Unfinished() > gs.b.AtOnce { // else there is a place for each item
		patience = gs.load(try.GroupID).patience()
	}
	deadline := gs.deadline(try)
	if deadline == noTime {
		return patience
	}
	left := max(record.TimeOf(deadline).Sub(gs.Tx.Now()), firstPatience)
	if patience == 0 {
		return left
	}
	return min(patience, left)
}

// takeOutcome frees the place of a try, and closes or opens its group.
func (gs groups) takeOutcome(try runningTry, tried *typed.Tried) {
	if !gs.b.Pass.Grouped || try.groupID == 0 {
		return
	}
	g := gs.load(try.groupID)
	now := gs.Tx.Now()
	waited := now.Sub(record.TimeOf(try.started))
	switch {
	case !tried.Crowded:
		g.ClosedUntil = 0
		g.Doublings = max(g.Doublings-1, 0)
	case tried.LackedPermit() && waited >= g.patience(): // so tries that return together count once
		g.ClosedUntil = now.Add(gs.closing(g, waited)).UnixMicro()
		g.Doublings = min(g.Doublings+1, mostDoublings)
		gs.Tasks().WatchGroup(gs.b.Step.Name, g.Name)
	}
	gs.release(g, 1)
}

// closing returns for how long g is closed after a try has waited in vain. If its rate alone explains that wait, the group is
// open again for its next permit.
func (gs groups) closing(g *group, waited time.Duration) time.Duration {
	closing := min(closedPerPatience*g.patience(), longestClosing)
	limit := gs.policy(gs.b).Limit
	if limit.PerSecond == 0 {
		return closing
	}
	gap := time.Duration(float64(time.Second) / limit.PerSecond)
	explained := gap
	if limit.AtOnce == 0 { // no try that hangs holds it up, but the group's other tries in the batch may have gone first
		explained *= time.Duration(gs.b.AtOnce)
	}
	if waited >= explained {
		return closing
	}
	return min(closing, max(gap-waited, 0))
}

// hasSparePlaces reports whether half of the batch's places are free, or there is one for each item that is left.
func (gs groups) hasSparePlaces() bool {
	return 2*gs.b.Pass.Running < gs.b.AtOnce || gs.b.Unfinished() <= gs.b.AtOnce
}
