package batch

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file reports a batch whose tries keep failing. The node does not see the tries that wait in a batch.

const (
	failingPatience = time.Minute
	busyPatience    = time.Hour       // replaces it for a RetryAfter
	failingReminder = 5 * time.Minute // the default of Retry.MaxPause
)

// noteFailure warns if no try has succeeded for a while.
func (pump Pump) noteFailure(b *record.Batch, tried *typed.Tried) {
	p := &b.Pass
	p.LastError = fmt.Sprintf("%.300s", tried.Problem.Error())
	patience := failingPatience
	switch {
	case tried.RetryAfter != nil:
		patience = busyPatience
	case record.IsRefusal(tried.Problem):
		return
	}
	p.FailingFrom = cmp.Or(p.FailingFrom, pump.Tx.Now().UnixMicro())
	if d := pump.Tx.Now().Sub(record.TimeOf(p.FailingFrom)); d >= patience {
		pump.Store.Warn("batch_failing", failingReminder, fmt.Sprintf("has had only failures in %v for %v: %s", b.Step, d.Round(time.Second), p.LastError))
	}
}

// trackOutage follows the outcome of a try, which has left its item in a state.
func (pump Pump) trackOutage(b *record.Batch, tried *typed.Tried, state record.ItemState) {
	p := &b.Pass
	now := pump.Tx.Now().UnixMicro()
	first := tried.Try.First.UnixMicro()
	isOldest := p.Outage.Since == 0 || first <= p.Outage.Since
	switch {
	case tried.Crowded:
	case tried.RetryAfter != nil, state == record.ItemPending:
		if isOldest {
			p.Outage = record.Outage{Since: first, Tries: tried.Try.Attempt}
		}
	case p.Outage.Since == 0:
	case p.Retrying() == 0 && p.PausedUntil <= now:
		pump.endOutage(b)
	case isOldest: // the ages of the other items are unknown until they fail again
		p.Outage = record.Outage{Since: now}
	}
}

// reportOutage returns when it is to be called again; noTime if there is no outage.
func (pump Pump) reportOutage(b *record.Batch) (again int64) {
	p := &b.Pass
	now := pump.Tx.Now()
	if p.Outage.Since == 0 {
		return noTime
	}
	if now.UnixMicro() < p.Outage.ReportAt {
		return p.Outage.ReportAt
	}
	if pump.retriesAreOnCourse(b) {
		pump.endOutage(b) // the next failure begins another
		return noTime
	}
	since := record.TimeOf(p.Outage.Since)
	tries := txstate.FailedTries{Count: p.Outage.Tries, LastError: p.LastError}
	pump.Tx.Fail(pump.Tasks().NoteFailing(&txstate.Failing{FailedTries: tries, Task: b.Step.Name, Since: since, Until: now.Add(2 * failingReminder)}))
	if age := now.Sub(since); age >= busyPatience && p.PausedUntil > now.UnixMicro() {
		pump.Store.Warn("batch_failing", failingReminder, fmt.Sprintf("has had only failures for an item of %v for %v: %s. A RetryAfter pauses the batch until %s, or until ringcore workflow wake %s",
			b.Step, age.Round(time.Second), p.LastError, record.TimeOf(p.PausedUntil).Format(time.RFC3339), pump.Service))
	}
	p.Outage.ReportAt = now.Add(failingReminder).UnixMicro()
	return p.Outage.ReportAt
}

// retriesAreOnCourse reports whether all items that have failed are running again, as long tasks that may take their time.
// It is asked when an outage's report is to be renewed, so its oldest item has not failed for failingReminder.
func (pump Pump) retriesAreOnCourse(b *record.Batch) bool {
	p := &b.Pass
	isRenewal := p.Outage.ReportAt != 0
	if !isRenewal || p.Retrying() > 0 || p.PausedUntil > pump.Tx.Now().UnixMicro() {
		return false
	}
	policy := pump.policy(b)
	_, recovers := policy.RecoversAfter(p.Outage.Tries)
	return recovers
}

func (pump Pump) endOutage(b *record.Batch) {
	if b.Pass.LastError != "" { // an older release drops Outage, and leaves the note
		pump.Tx.Fail(pump.Tasks().NoteFailing(nil))
	}
	b.Pass.Outage = record.Outage{}
}
