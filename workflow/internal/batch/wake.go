package batch

import (
	"bytes"
	"encoding/json"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Wake lifts the pause of an open batch, and has its waiting items tried as soon as its pace allows. It returns how many
// items were held up.
func (pump Pump) Wake(b *record.Batch) (items int) {
	p := &b.Pass
	now := pump.Tx.Now().UnixMicro()
	items = p.Waiting
	if p.PausedUntil > now {
		items += b.Items - p.Next
		p.PausedUntil = now
	}
	if items > 0 {
		p.Waking = now
		p.Timer = now
		pump.SetPumpTimer(b.Step, record.TimeOf(now))
	}
	b.Store(pump.Tx)
	return items
}

// bringForward makes waiting tries due, until the turn is full. None starts before all are due, so a wake does not come
// back to an item that fails again.
func (pump Pump) bringForward(b *record.Batch) (again int64) {
	p := &b.Pass
	now := pump.Tx.Now().UnixMicro()
	values := pump.Tx.Map(record.ValuesMap)
	from := b.Key(record.WaitingSection, max(p.Waking, now+1))
	p.Waking = 0
	var keys, tries [][]byte
	for key, try := range values.Ascend(from, b.Key(record.WaitingSection+1)) {
		if pump.Store.Full() {
			p.Waking = record.NumberAt(key, 0)
			break
		}
		keys = append(keys, bytes.Clone(key))
		tries = append(tries, bytes.Clone(try))
		pump.Store.BytesWritten += len(try) + b.Step.Cost(pump.Tx.Key())
	}
	for i, key := range keys {
		values.Delete(key)
		item := record.NumberAt(key, 1)
		values.Put(b.Key(record.WaitingSection, now, item), tries[i])
		if b.Options.Within > 0 {
			var try waitingTry
			pump.Tx.Fail(json.Unmarshal(tries[i], &try))
			pump.noteDeadline(b, now, int(item), &try)
		}
	}
	p.FirstDue = min(p.FirstDue, now)
	return now
}
