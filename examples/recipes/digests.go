package main

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// A recurring task for each customer: the customer's key has one timer, which starts a task and sets itself again.
// The task belongs to the same key, so the command that unsubscribes also cancels a digest that waits for its next try.

// Plan says when a customer gets a digest.
type Plan struct {
	Cron string `json:"cron"`
	Zone string `json:"zone"`
}

// Appointment is one due time of a plan.
type Appointment struct {
	Plan Plan      `json:"plan"`
	Due  time.Time `json:"due"`
}

var (
	subscribe   = typed.Command[Plan, time.Time]{Service: "digests", Name: "subscribe"} // returns the first due time
	unsubscribe = typed.Command[none, none]{Service: "digests", Name: "unsubscribe"}
	digestDue   = typed.Command[Appointment, time.Time]{Service: "digests", Name: "due", Internal: true}
	mailDigest  = typed.Task[string, none]{Service: "digests", Name: "mail", Timeout: time.Minute, Retry: forever}
)

const (
	digestTimer = "digest"
	digestTask  = "mail"
)

func digests(mail outside) ringcore.Service {
	return typed.Service("digests", subscribe.By(setTimer), unsubscribe.By(onUnsubscribe), digestDue.By(onDigestDue), mailDigest.By(mail))
}

// setTimer replaces the timer of an earlier plan. Next has each time of day once, also when the clocks change.
func setTimer(tx *ringcore.Tx, p Plan) (time.Time, error) {
	due, err := workflow.Schedule{Cron: p.Cron, Zone: p.Zone}.Next(tx.Now())
	if err != nil {
		return time.Time{}, err
	}
	return due, digestDue.At(tx, digestTimer, due, Appointment{Plan: p, Due: due.UTC()})
}

func onUnsubscribe(tx *ringcore.Tx, _ none) (none, error) {
	tx.Cancel(digestTimer)
	tx.Cancel(digestTask)
	return none{}, nil
}

// onDigestDue sends one digest after any outage: the task replaces an unsent one, and the next timer is counted from now.
func onDigestDue(tx *ringcore.Tx, a Appointment) (time.Time, error) {
	if err := mailDigest.Named(digestTask).Start(tx, a.Due.Format(time.RFC3339)); err != nil {
		return time.Time{}, err
	}
	return setTimer(tx, a.Plan)
}
