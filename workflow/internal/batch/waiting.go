package batch

import (
	"cmp"
	"encoding/json"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file lists and drops the items that wait for their next try.

// waitingTry is an entry of record.WaitingSection.
type waitingTry struct {
	typed.Try
	Error string `json:"error,omitempty"` // of the try before; release 6 stores none
}

// maxListedBytes keeps the items of a run within a frame.
const maxListedBytes = 1 << 20

// ListWaiting adds the waiting items that f selects to a list.
func (pump Pump) ListWaiting(b *record.Batch, f runcalls.Filter, list *runcalls.Items) {
	tag := pump.Header.Tag(b.Step)
	values := pump.Store.Values()
	seen := 0
	size := 0
	for key, stored := range values.Ascend(b.Key(record.WaitingSection, b.Pass.FirstDue), b.Key(record.WaitingSection+1)) {
		if len(list.Earliest) >= f.Limit || size > maxListedBytes {
			list.More += max(b.Pass.Waiting-seen, 1)
			return
		}
		seen++
		at := runcalls.Address{Batch: tag, Due: record.NumberAt(key, 0), Index: int(record.NumberAt(key, 1))}
		if len(f.IDs) > 0 && !f.IDs[at.ID()] {
			continue
		}
		var try waitingTry
		pump.Tx.Fail(json.Unmarshal(stored, &try))
		item := runcalls.Item{
			Address: at, Task: b.Step.Name, Next: record.TimeOf(max(at.Due, b.Pass.PausedUntil)),
			Tries: try.Attempt - 1, Error: cmp.Or(try.Error, b.Pass.LastError),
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
	key := b.Key(record.WaitingSection, at.Due, int64(at.Index))
	stored, found := pump.Store.Values().Get(key)
	if !found {
		return false
	}
	var tried typed.Tried
	pump.Tx.Fail(json.Unmarshal(stored, &tried.Try))
	pump.Store.Values().Delete(key)
	b.Pass.Waiting--
	pump.storeOutcome(b, at.Index, &tried, takeFailure(b, *typed.ProblemOf(errDropped)))
	return true
}
