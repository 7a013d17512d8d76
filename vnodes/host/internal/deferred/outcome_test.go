package deferred

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// words describes a decision, without its errors and pauses.
func words(d *decision) string {
	all := []string{[...]string{stands: "stands", retries: "retries", fails: "fails", cancels: "cancels", expires: "expires"}[d.duty]}
	add := func(holds bool, word string) {
		if holds {
			all = append(all, word)
		}
	}
	o := &d.outcome
	add(o.Succeeded, "succeeded")
	add(o.Then != nil, "then")
	add(o.Again != nil && o.Again.Free, "free")
	add(o.Again != nil && !o.Again.Free, "counted")
	add(o.Again == nil && o.Err != nil, "parks")
	add(o.Interrupted, "interrupted")
	add(errors.Is(d.failure, taskcall.ErrMayHaveRun), "may-have-run")
	add(errors.Is(d.failure, taskcall.ErrNoPermit), "no-permit")
	add(errors.Is(d.failure, taskcall.ErrExpired), "expired")
	return strings.Join(all, " ")
}

func TestDecide(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	task := func(e header.Envelope, tries int, age time.Duration) *calls.Call {
		body := header.Header{Marks: header.Task, Envelope: e}.Wrap([]byte("\x03job"))
		return &calls.Call{Kind: calls.Task, ID: hidden.Time(now.Add(-age)), Tries: tries, Body: body}
	}
	var (
		fresh    = task(header.Envelope{}, 0, 0)
		old      = task(header.Envelope{}, 0, 2*calls.LackingTime)
		lastTry  = task(header.Envelope{}, 9, 0)
		asked    = task(header.Envelope{Head: []byte("head")}, 0, 0)
		canceled = task(header.Envelope{Canceled: true}, 0, 0)
		expired  = task(header.Envelope{Canceled: true, Expired: true}, 0, 0)

		usual   = &taskcall.Policy{}
		timed   = &taskcall.Policy{RetriesAtLimit: true}
		once    = &taskcall.Policy{AtMostOnce: true}
		forever = &taskcall.Policy{Retry: taskcall.Retry{For: taskcall.Forever}}

		result  = []byte("then")
		down    = errors.New("down")
		refusal = &wire.DeclaredError{Code: "declined", Status: 402}
		lacks   = wire.Errorf(wire.NotSupported, "no such task")
	)
	for i, row := range []struct {
		task   *calls.Call
		policy *taskcall.Policy
		ending ending
		want   string
	}{
		{fresh, usual, ending{how: returned, then: result}, "stands succeeded then"},
		{fresh, usual, ending{how: returned, err: down}, "retries counted"},
		{fresh, usual, ending{how: returned, err: &taskcall.BusyError{Err: down}}, "retries free"},
		{fresh, usual, ending{how: returned, err: vnodes.Permanent(down)}, "fails parks"},
		{lastTry, usual, ending{how: returned, err: down}, "fails parks"},
		{fresh, once, ending{how: returned, err: down}, "fails parks"},

		{fresh, usual, ending{how: returned, err: refusal}, "retries counted"},
		{asked, usual, ending{how: returned, err: refusal}, "fails parks"},
		{fresh, forever, ending{how: returned, err: refusal}, "fails parks"},

		{fresh, usual, ending{how: returned, err: lacks}, "stands free"},
		{old, usual, ending{how: returned, err: lacks}, "retries counted"},
		{fresh, once, ending{how: returned, err: lacks}, "fails parks"},
		{lastTry, usual, ending{how: unreadable, err: lacks}, "stands free interrupted"},

		{fresh, usual, ending{how: returned, then: result, interrupted: true}, "stands succeeded then"},
		{canceled, usual, ending{how: returned, then: result, interrupted: true}, "stands succeeded then"},
		{lastTry, usual, ending{how: returned, err: vnodes.Permanent(down), interrupted: true}, "stands free interrupted"},
		{canceled, usual, ending{how: returned, err: vnodes.Permanent(down), interrupted: true}, "cancels"},
		{canceled, once, ending{how: notStarted}, "cancels"},

		{expired, usual, ending{how: returned, then: result, interrupted: true}, "stands succeeded then"},
		{expired, forever, ending{how: returned, err: down, interrupted: true}, "expires parks expired"},
		{expired, once, ending{how: notStarted}, "expires parks expired"},
		{fresh, forever, ending{how: tooLate}, "expires parks expired"},

		{fresh, usual, ending{how: hung, err: down}, "fails parks"},
		{fresh, timed, ending{how: hung, err: down, interrupted: true}, "retries counted"},
		{lastTry, timed, ending{how: hung, err: down}, "fails parks"},
		{fresh, once, ending{how: hung, err: down}, "fails parks may-have-run"},
		{fresh, forever, ending{how: crashed, err: down}, "stands parks"},

		{lastTry, once, ending{how: notStarted}, "stands free"},
		{fresh, once, ending{how: startedBefore}, "fails parks interrupted may-have-run"},
		{asked, usual, ending{how: crowded, then: result}, "stands then"},
		{fresh, usual, ending{how: overdue}, "fails parks"},
		{asked, &taskcall.Policy{Patience: time.Second}, ending{how: overdue}, "fails parks no-permit"},
	} {
		t.Run(fmt.Sprint(i, " ", row.want), func(t *testing.T) {
			d := rules{row.task, row.policy}.decide(&row.ending, func() time.Time { return now })
			if got := words(&d); got != row.want {
				t.Errorf("after %+v: %s", row.ending, got)
			}
		})
	}
}
