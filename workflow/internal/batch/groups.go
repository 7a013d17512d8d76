package batch

import (
	"cmp"
	"encoding/json"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file shares a batch's places among the groups of a task with LimitPer.
//
// A try keeps its place while it waits in the node for a permit, so a dead group would soon have them all. A group therefore
// gets only the places that its Limit can use. Its other tries are queued here, and each outcome admits the next.
// closed.go is about the groups that can use none.
//
// A queued try is a waiting try that is due much later, and the group's queue only points to it. So a cancel, a wake, a
// listing and release 6 find it without knowing of groups.

const (
	// admittedPerOutcome is over one, so that a group can win places back.
	admittedPerOutcome = 2
	// groupingPerTurn is how long a turn may spend in the function of LimitPer.
	groupingPerTurn = 50 * time.Millisecond
	// longTry is assumed for a task without a Timeout.
	longTry = 30 * time.Minute
	// wakeAfterRollback is a value of Pass.Waking that this release ignores. Release 6 admits no queued tries, but takes it
	// for a wake, which makes them due.
	wakeAfterRollback = 1
)

// A group has two queues, which are served alternately.
const (
	firstTries = iota
	retries
	queues
)

// queueTime is when a queued try is due by itself. It is then queued again, if its group still has no room. Retries come
// earlier, so that a listing shows them first.
var queueTime = [queues]time.Duration{firstTries: 24 * time.Hour, retries: time.Hour}

// group is an entry of record.GroupSection.
type group struct {
	ID        int64         `json:"-"`
	Admitted  int           `json:"admitted"` // tries that run, or are about to
	Queued    [queues]int   `json:"queued"`
	FirstDue  [queues]int64 `json:"first_due"` // spares a search the deleted entries
	NextQueue int           `json:"turn"`

	// The rest is for closed.go. Release 7 drops it.
	Name        string `json:"name,omitempty"`
	Scout       *int   `json:"scout,omitempty"` // the item
	ClosedUntil int64  `json:"closed_until,omitzero"`
	Doublings   int    `json:"doublings,omitzero"` // of its patience
}

// tries counts those that have a place or wait for one.
func (g *group) tries() int {
	if g.Scout != nil {
		return g.Admitted + g.queued() + 1
	}
	return g.Admitted + g.queued()
}

func (g *group) queued() int { return g.Queued[firstTries] + g.Queued[retries] }

// groups gives access to the stored groups of one batch.
type groups struct {
	Pump
	b *record.Batch
}

// followRelease sorts all waiting tries again if the task has gained or lost its LimitPer. Release 6 drops Pass.Grouped, so
// the counts that it has not kept up are discarded too.
func (gs groups) followRelease() {
	p := &gs.b.Pass
	grouped := gs.policy(gs.b).Grouped && gs.Tx.Capability(taskcall.LimitCapability) > 0
	if grouped == p.Grouped {
		return
	}
	p.Grouped = grouped
	for _, section := range []byte{record.GroupSection, record.QueueSection} {
		gs.Store.Values().DeleteRange(gs.b.Key(section), gs.b.Key(section+1))
	}
	if p.Waiting > 0 {
		p.Waking = gs.Tx.Now().UnixMicro()
		p.Untried = gs.countUntried(gs.b)
	}
}

// admit reports whether a due try may start, and otherwise has it wait.
func (gs groups) admit(item int, try *waitingTry, args []byte) bool {
	if !gs.b.Pass.Grouped {
		return true
	}
	g := gs.groupOf(try, args)
	defer gs.store(g)
	g.recall(item)
	hadPlace := try.Admitted
	if hadPlace {
		try.Admitted = false
		g.Admitted = max(g.Admitted-1, 0) // see followRelease
	}
	closedFor := gs.closedFor(g)
	switch {
	case closedFor <= 0 && (hadPlace || gs.hasRoom(g)):
		g.Admitted++
		return true
	case closedFor > 0 && g.Scout == nil:
		gs.sendScout(g, item, try, closedFor)
	default:
		gs.enqueue(g, item, try)
	}
	gs.Store.BytesWritten += len(args) + gs.b.Step.Cost(gs.Tx.Key())
	return false
}

func (gs groups) enqueue(g *group, item int, try *waitingTry) {
	queue := try.queue()
	try.QueuedUntil = min(gs.Tx.Now().Add(queueTime[queue]).UnixMicro(), gs.deadline(try))
	if g.Queued[queue] == 0 || try.QueuedUntil < g.FirstDue[queue] {
		g.FirstDue[queue] = try.QueuedUntil
	}
	g.Queued[queue]++
	gs.b.Pass.Waking = wakeAfterRollback
	gs.Store.Values().Put(gs.queueKey(item, try), []byte{})
	gs.putWaiting(gs.b, try.QueuedUntil, item, try)
}

// groupOf returns the group of a try, with its name.
func (gs groups) groupOf(try *waitingTry, args []byte) *group {
	if try.GroupID != 0 {
		if g := gs.load(try.GroupID); g.Name != "" {
			return g
		}
	}
	began := time.Now()
	name := gs.Tasks().GroupOf(header.Header{}.Call(gs.b.Step.Name, args))
	gs.Store.BytesWritten += int(record.BytesPerTurn * time.Since(began) / groupingPerTurn)
	try.GroupID = cmp.Or(try.GroupID, int64(xxhash.Sum64String(name)|1))
	g := gs.load(try.GroupID)
	g.Name = name
	return g
}

// deadline returns when the Retry.For of a try ends that may wait for a Limit; noTime if it has none.
func (gs groups) deadline(try *waitingTry) int64 {
	if try.Untried {
		return noTime
	}
	p := gs.policy(gs.b)
	if !p.Limit.Set() || p.Retry.For == 0 || p.Retry.For == taskcall.Forever {
		return noTime
	}
	return try.First.Add(p.Retry.For).Add(firstPatience).UnixMicro() // the last retry is often due just when it ends
}

// hasRoom reports whether g may take another place. It leaves as many free as it has, unless no other group has items left.
func (gs groups) hasRoom(g *group) bool {
	p := &gs.b.Pass
	share := max(gs.b.AtOnce-p.Running, 1)
	if p.Next == gs.b.Items && g.tries() == p.Running+p.Waiting {
		share = gs.b.AtOnce
	}
	usable := mostRunning(gs.policy(gs.b))
	if gs.hasSparePlaces() { // one more waits in the node, where it takes the next permit at once
		usable++
	}
	return g.Admitted < min(share, usable)
}

// mostRunning returns how many tries of a group its Limit lets run together.
func mostRunning(p taskcall.Policy) int {
	byRate := math.Ceil(p.Limit.PerSecond * cmp.Or(p.Timeout, longTry).Seconds())
	return p.Limit.And(taskcall.Limit{AtOnce: int(min(byRate, math.MaxInt32))}).AtOnce
}

// release frees places of a group, and admits its next tries.
func (gs groups) release(g *group, places int) {
	g.Admitted = max(g.Admitted-places, 0) // see followRelease
	for range admittedPerOutcome {
		if g.queued() > 0 && gs.hasRoom(g) {
			gs.admitNext(g)
		}
	}
	gs.store(g)
}

// withdraw takes a try that will not start out of its group, and frees its place if it was admitted.
func (gs groups) withdraw(item int, try *waitingTry) {
	gs.unqueue(item, try)
	if !gs.b.Pass.Grouped || try.GroupID == 0 {
		return
	}
	g := gs.load(try.GroupID)
	g.recall(item)
	places := 0
	if try.Admitted {
		places = 1
	}
	gs.release(g, places)
}

// admitNext makes the next queued try of the group due.
func (gs groups) admitNext(g *group) {
	queue := g.NextQueue
	if g.Queued[queue] == 0 {
		queue = (queue + 1) % queues
	}
	g.NextQueue = (queue + 1) % queues
	item := -1
	from := gs.b.Key(record.QueueSection, g.ID, int64(queue), g.FirstDue[queue])
	for key := range gs.Store.Values().Ascend(from, gs.b.Key(record.QueueSection, g.ID, int64(queue)+1)) {
		g.FirstDue[queue] = record.NumberAt(key, 2)
		item = int(record.NumberAt(key, 3))
		break
	}
	try, found := gs.takeWaiting(gs.b, g.FirstDue[queue], item)
	if !found { // a wake has made it due
		return
	}
	gs.removeFromQueue(g, item, try)
	g.Admitted++
	try.Admitted = true
	gs.putWaiting(gs.b, gs.Tx.Now().UnixMicro(), item, try)
}

// unqueue takes a try out of its group's queue, if it is there.
func (gs groups) unqueue(item int, try *waitingTry) {
	if try.QueuedUntil == 0 {
		return
	}
	g := gs.load(try.GroupID)
	gs.removeFromQueue(g, item, try)
	gs.store(g)
}

func (gs groups) removeFromQueue(g *group, item int, try *waitingTry) {
	key := gs.queueKey(item, try)
	if _, found := gs.Store.Values().Get(key); found { // else followRelease has deleted the queue
		gs.Store.Values().Delete(key)
		g.Queued[try.queue()]--
	}
	try.QueuedUntil = 0
}

func (gs groups) queueKey(item int, try *waitingTry) []byte {
	return gs.b.Key(record.QueueSection, try.GroupID, int64(try.queue()), try.QueuedUntil, int64(item))
}

func (gs groups) load(id int64) *group {
	g := &group{ID: id}
	if stored, found := gs.Store.Values().Get(gs.b.Key(record.GroupSection, id)); found {
		gs.Tx.Fail(json.Unmarshal(stored, g))
	}
	return g
}

func (gs groups) store(g *group) {
	key := gs.b.Key(record.GroupSection, g.ID)
	if g.tries() == 0 && g.ClosedUntil == 0 { // else the try that has closed it is about to come back
		gs.Store.Values().Delete(key)
	} else {
		gs.Store.Values().Put(key, record.MustEncode(g))
	}
}
