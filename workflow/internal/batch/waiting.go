package batch

import (
	"cmp"
	"encoding/json"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file stores, lists and drops the items that wait for their next try.

// waitingTry is an entry of record.WaitingSection.
type waitingTry struct {
	typed.Try
	Error string `json:"error,omitempty"` // of the try before; release 6 stores none

	// The rest is for a task with LimitPer: see groups.
	Untried     bool  `json:"untried,omitzero"`
	GroupID     int64 `json:"group_id,omitzero"`
	QueuedUntil int64 `json:"queued_until,omitzero"` // its time in the group's queue; 0 unless it is queued
	Admitted    bool  `json:"admitted,omitzero"`     // it has left the queue, and has one of the group's places
}

// wasTurnedAway reports whether a retry has been due before: its group had no room then, or the node has returned it. Only
// a try that has just failed has an error and no group.
func (try *waitingTry) wasTurnedAway() bool { return try.GroupID != 0 || try.Error == "" }

func (try *waitingTry) queue() int {
	if try.Untried {
		return firstTries
	}
	return retries
}

func (pump Pump) putWaiting(b *record.Batch, due int64, item int, try *waitingTry) {
	p := &b.Pass
	pump.Store.Values().Put(b.Key(record.WaitingSection, due, int64(item)), record.MustEncode(try))
	pump.noteDeadline(b, due, item, try)
	if p.Waiting == 0 || due < p.FirstDue {
		p.FirstDue = due
	}
	p.Waiting++
	if try.Untried {
		p.Untried++
	}
}

// takeWaiting undoes putWaiting.
func (pump Pump) takeWaiting(b *record.Batch, due int64, item int) (_ *waitingTry, found bool) {
	try := new(waitingTry)
	key := b.Key(record.WaitingSection, due, int64(item))
	stored, found := pump.Store.Values().Get(key)
	if !found {
		return try, false
	}
	pump.Tx.Fail(json.Unmarshal(stored, try))
	pump.Store.Values().Delete(key)
	pump.forgetDeadline(b, item, try)
	b.Pass.Waiting--
	if try.Untried {
		b.Pass.Untried = max(b.Pass.Untried-1, 0) // release 6 drops the count
	}
	return try, true
}

// countUntried reads all waiting tries, to restore Pass.Untried.
func (pump Pump) countUntried(b *record.Batch) (n int) {
	for _, stored := range pump.Store.Values().Ascend(b.Key(record.WaitingSection, b.Pass.FirstDue), b.Key(record.WaitingSection+1)) {
		var try struct{ Untried bool }
		pump.Tx.Fail(json.Unmarshal(stored, &try))
		if try.Untried {
			n++
		}
	}
	return n
}

// maxListedBytes keeps the items of a run within a frame.
const maxListedBytes = 1 << 20

// ListWaiting adds the waiting items that f selects to a list.
func (pump Pump) ListWaiting(b *record.Batch, f runcalls.Filter, list *runcalls.Items) {
	tag := pump.Header.Tag(b.Step)
	values := pump.Store.Values()
	left := b.Pass.Waiting
	if f.Retrying {
		left = b.Pass.Retrying()
	}
	size := 0
	for key, stored := range values.Ascend(b.Key(record.WaitingSection, b.Pass.FirstDue), b.Key(record.WaitingSection+1)) {
		if left == 0 || len(list.Earliest) >= f.Limit || size > maxListedBytes {
			list.More += left
			return
		}
		at := runcalls.Address{Batch: tag, Due: record.NumberAt(key, 0), Index: int(record.NumberAt(key, 1))}
		if len(f.IDs) > 0 && !f.IDs[at.ID()] {
			left--
			continue
		}
		var try waitingTry
		pump.Tx.Fail(json.Unmarshal(stored, &try))
		if f.Retrying && try.Untried {
			continue
		}
		left--
		item := runcalls.Item{
			Address: at, Task: b.Step.Name, Next: record.TimeOf(max(at.Due, b.Pass.PausedUntil)),
			Tries: try.Attempt - 1, Queued: try.QueuedUntil != 0,
		}
		if item.Queued {
			item.Next = record.TimeOf(try.QueuedUntil).Add(-queueTime[try.queue()])
		}
		if !try.Untried {
			item.Error = cmp.Or(try.Error, b.Pass.LastError)
		}
		if args := b.LoadItem(pump.Store, at.Index); len(args) <= runcalls.MaxArgs {
			item.Args = args
		}
		size += len(stored) + len(item.Args)
		list.Earliest = append(list.Earliest, item)
	}
}

// errDropped has the code that a dropped task has.
var errDropped = wire.Errorf(wire.Maybe, "an operator has dropped the task, which may have run")

// Drop fails a waiting item for good. It reports false if the item does not wait there any more.
func (pump Pump) Drop(b *record.Batch, at runcalls.Address) bool {
	try, found := pump.takeWaiting(b, at.Due, at.Index)
	if !found {
		return false
	}
	pump.failWaiting(b, at.Index, try, errDropped)
	return true
}

// failWaiting fails an item for good, whose try has been taken from the waiting ones.
func (pump Pump) failWaiting(b *record.Batch, item int, try *waitingTry, why error) {
	groups{pump, b}.withdraw(item, try)
	pump.storeOutcome(b, item, &typed.Tried{Try: try.Try}, takeFailure(b, *typed.ProblemOf(why)))
	pump.Store.BytesWritten += b.Step.Cost(pump.Tx.Key())
}
