package slot

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/inbox"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// A replica whose Lead keeps failing gives way: it is unfit to lead for a pause, which doubles each time. It can only find out
// whether it has recovered by leading again. So if Lead fails on all replicas, they pass the lead round, and each tries about
// once a minute. The status and a starting node's readiness rest on the last result, so these tries need no request.

const (
	failuresToGiveWay = 2
	// The partition serves nothing during Lead. So after a slow failure, the pause is this many times as long as the failure.
	slowFailureFactor = 10
	longestSetback    = 10 * time.Minute

	leadRetryPoll    = time.Second
	leadWarningLasts = 20 * time.Second // beyond the pause
)

var setbackPauses = system.Backoff{First: 5 * time.Second, Limit: time.Minute}

// LeadResult is how the last Lead of a slot has ended. It never changes.
type LeadResult struct {
	Err error

	failures int       // in a row
	pauses   int       // that those have cost
	until    time.Time // the end of the last pause
}

// GivesWay reports whether the replica is unfit to lead. r may be nil.
func (r *LeadResult) GivesWay() bool { return r.Failed() && time.Now().Before(r.until) }

// Failed reports whether Lead has run, and failed. r may be nil.
func (r *LeadResult) Failed() bool { return r != nil && r.Err != nil }

// afterFailure returns the result that follows r if Lead fails after running for took.
func (r LeadResult) afterFailure(err error, took time.Duration) *LeadResult {
	r.Err = err
	r.failures++
	if r.GivesWay() || r.failures < failuresToGiveWay && took < inbox.StuckAfter {
		return &r
	}
	pause := max(setbackPauses.Delay(r.pauses), min(slowFailureFactor*took, longestSetback))
	r.pauses++
	r.until = time.Now().Add(pause)
	return &r
}

// LastLead returns nil if no Lead has ended since the slot was opened. v may be nil.
func (v *Vnode) LastLead() *LeadResult {
	if v == nil {
		return nil
	}
	return v.lastLead.Load()
}

// LeadJudge is a Log that lets another replica lead if Lead keeps failing.
type LeadJudge interface {
	// LeadEnded is told that LastLead has changed.
	LeadEnded()
}

// noteLead records how Lead has ended, and tells the log.
func (v Turn) noteLead(err error, took time.Duration) {
	last := v.LastLead()
	if !last.Failed() {
		last = new(LeadResult)
	}
	if err == nil {
		v.lastLead.Store(new(LeadResult))
	} else {
		v.noteFailedLead(last.afterFailure(err, took))
	}
	if judge, ok := v.Log().(LeadJudge); ok {
		judge.LeadEnded()
	}
}

func (v *Vnode) noteFailedLead(result *LeadResult) {
	v.lastLead.Store(result)
	name := v.env.Config.Name
	v.env.Warnings.Raise(v.Service.Name, nil, vnodes.Warning{
		Kind: "lead_failed", Subject: name, Lasts: max(time.Until(result.until), 0) + leadWarningLasts,
		Text: fmt.Sprintf("Lead of partition %d fails on %s, so it is served only if another replica can lead: "+
			"mend the cause, or roll the release back: %v", v.ID.Partition, name, result.Err),
	})
	if v.env.Config.HoldCalls {
		return
	}
	alreadyRetries := v.retriesLead.Swap(true)
	if !alreadyRetries {
		v.env.Tasks.Go(v.retryLead)
	}
}

// retryLead has Lead called after each pause, until it succeeds. On a follower that sends nothing.
func (v *Vnode) retryLead() {
	for system.Sleep(v.env.Ctx, leadRetryPoll) {
		if last := v.LastLead(); last.Failed() && !last.GivesWay() {
			_ = v.RunOwn(v.env.Ctx, false, func(calls.Store, calls.Leader) error { return nil }) // LastLead has the result
		}
		select {
		case <-v.done:
			return
		default:
		}
		recovered := v.endLeadRetries()
		if recovered {
			return
		}
	}
}

// endLeadRetries reports whether retryLead may return. If Lead fails again meanwhile, either it goes on, or another begins.
func (v *Vnode) endLeadRetries() bool {
	if v.LastLead().Failed() {
		return false
	}
	v.retriesLead.Store(false)
	if !v.LastLead().Failed() {
		return true
	}
	anotherHasBegun := v.retriesLead.Swap(true)
	return anotherHasBegun
}
