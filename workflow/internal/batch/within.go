package batch

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file fails the items whose Within ends while they wait in the batch for their next try. A try that the batch has
// started is an ordinary task, which the node expires.
//
// Checking the deadline when a try starts would be too late. The try may be due long after its deadline, and the batch's pace,
// its concurrency limit or a RetryAfter may delay it further. So record.DeadlineSection indexes the waiting tries by deadline.

// deadlineMicros returns the deadline of the try's item; noTime if the batch has no Within, or has not yet started the item.
func (try *waitingTry) deadlineMicros() int64 {
	if try.Deadline.IsZero() {
		return noTime
	}
	return try.Deadline.UnixMicro()
}

// startWithin gives the first try of an item its deadline.
func (try *waitingTry) startWithin(b *record.Batch, now int64) {
	if within := b.Options.Within; within > 0 && try.Deadline.IsZero() {
		try.Deadline = record.TimeOf(now).Add(within).Truncate(time.Microsecond)
	}
}

// noteDeadline adds a waiting try to the index of deadlines. The entry holds due, which is part of the try's own key.
func (pump Pump) noteDeadline(b *record.Batch, due int64, item int, try *waitingTry) {
	deadline := try.deadlineMicros()
	if deadline == noTime {
		return
	}
	pump.Store.Values().Put(b.Key(record.DeadlineSection, deadline, int64(item)), binary.BigEndian.AppendUint64(nil, uint64(due)))
	if p := &b.Pass; p.FirstDeadline == 0 || deadline < p.FirstDeadline {
		p.FirstDeadline = deadline
	}
}

func (pump Pump) forgetDeadline(b *record.Batch, item int, try *waitingTry) {
	if deadline := try.deadlineMicros(); deadline != noTime {
		pump.Store.Values().Delete(b.Key(record.DeadlineSection, deadline, int64(item)))
	}
}

func (pump Pump) forgetDeadlines(b *record.Batch) {
	if b.Pass.FirstDeadline != 0 {
		pump.Store.Values().DeleteRange(b.Key(record.DeadlineSection), b.Key(record.DeadlineSection+1))
		b.Pass.FirstDeadline = 0
	}
}

// expireWaiting fails the waiting items whose deadlines have passed, until the turn is full.
func (pump Pump) expireWaiting(b *record.Batch) {
	p := &b.Pass
	now := pump.Tx.Now().UnixMicro()
	for p.FirstDeadline != 0 && p.FirstDeadline <= now && !pump.Store.Full() && pump.Tx.Err() == nil {
		item, due := pump.findFirstDeadline(b)
		if p.FirstDeadline == 0 || p.FirstDeadline > now {
			return
		}
		if try, found := pump.takeWaiting(b, due, item); found {
			pump.expire(b, item, try)
		} else { // an older release has moved the try without updating the index
			pump.Store.Values().Delete(b.Key(record.DeadlineSection, p.FirstDeadline, int64(item)))
		}
	}
}

// findFirstDeadline returns the try with the earliest deadline, and stores that deadline in Pass.FirstDeadline, which is
// otherwise only a lower bound.
func (pump Pump) findFirstDeadline(b *record.Batch) (item int, due int64) {
	from := b.Key(record.DeadlineSection, b.Pass.FirstDeadline)
	b.Pass.FirstDeadline = 0
	for key, value := range pump.Store.Values().Ascend(from, b.Key(record.DeadlineSection+1)) {
		b.Pass.FirstDeadline = record.NumberAt(key, 0)
		return int(record.NumberAt(key, 1)), int64(binary.BigEndian.Uint64(value))
	}
	return 0, 0
}

// expire fails an item whose try has been taken from the waiting ones.
func (pump Pump) expire(b *record.Batch, item int, try *waitingTry) {
	lastError := cmp.Or(try.Error, b.Pass.LastError)
	if try.Untried {
		lastError = ""
	}
	pump.failWaiting(b, item, try, taskcall.Expired(b.Options.Within, lastError))
}

// nextExpiry returns when expireWaiting is to be called again; noTime if no try waits with a deadline.
func (pump Pump) nextExpiry(b *record.Batch) int64 {
	if b.Pass.Waiting == 0 || b.Pass.FirstDeadline == 0 {
		return noTime
	}
	return max(b.Pass.FirstDeadline, pump.Tx.Now().Add(pumpInterval).UnixMicro())
}
