package record

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"

	"github.com/ringcore/ringcore/internal/services/roster"
)

func TestHeadOfBothLayouts(t *testing.T) {
	journal := func(kind Kind, progress Progress) stored {
		s := Step{Target: Target{Kind: kind}, Progress: progress, Ticket: 1}
		return stored{journal: [][]byte{s.encode()}}
	}
	for i, c := range []struct {
		state               State
		stored              stored
		overdue, busy, task bool
		refusedAt           int64
		failure             roster.Failure
	}{
		{state: Running, stored: journal(TaskStep, StepOpen), task: true},
		{state: Failed, refusedAt: 8, failure: roster.Refusal},
		{state: Failed, refusedAt: 5}, // an older release has retried it
		{state: Failed},
		{state: Undoing, stored: journal(EachStep, StepOpen), busy: true},
		{state: Running, stored: stored{extras: stepsApart}, busy: true},
		{state: Running, overdue: true, busy: true},
		{state: Running, stored: journal(TaskStep, StepSucceeded)},
		{state: Running, stored: journal(TimerStep, StepOpen)},
		{state: Completed, stored: journal(TaskStep, StepOpen), overdue: true},
	} {
		h := Header{ID: "id", Workflow: "flow", State: c.state, Started: 7, Ended: 8, Waiting: []int{0, 300}, Overdue: c.overdue, RefusedAt: c.refusedAt}
		packed, errPacked := packRun(&h, &c.stored)
		plain, errPlain := json.Marshal(h)
		if err := errors.Join(errPacked, errPlain); err != nil {
			t.Fatal(err)
		}
		want := roster.Head{Workflow: []byte("flow"), State: []byte(c.state), Started: 7, Traits: roster.Traits{Busy: c.busy, HasTask: c.task, Failure: c.failure}}
		if got := ParseHead(packed); !reflect.DeepEqual(got, want) {
			t.Errorf("%d, packed: got %+v", i, got)
		}
		want.Busy = !c.state.Ended()
		want.HasTask = false
		if got := ParseHead(plain); !reflect.DeepEqual(got, want) {
			t.Errorf("%d, plain: got %+v", i, got)
		}
		if ParseHead(packed[:20]).State != nil || ParseHead(plain[:20]).State != nil {
			t.Errorf("%d: a part of the header has parsed", i)
		}
	}
}
