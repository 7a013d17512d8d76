package workflow_test

import (
	"testing"

	"github.com/ringcore/ringcore/workflow"
)

// amountDue calls itself zero although it has a currency, as types for money do.
type amountDue struct {
	Cents    int
	Currency string
}

func (a amountDue) IsZero() bool { return a.Cents == 0 }

func TestResultThatCallsItselfZeroArrivesWhole(t *testing.T) {
	bill := workflow.Workflow[amountDue, amountDue]{Service: "flows", Name: "bill"}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		for key, want := range map[string]amountDue{"free": {Currency: "EUR"}, "empty": {}} {
			must(t, bill.Start(t.Context(), s.Node(0), key, want))
			if got, err := bill.Result(t.Context(), s.Node(0), key); got != want || err != nil {
				t.Errorf("the result is %+v, %v; want %+v", got, err, want)
			}
		}
	}, bill.By(func(_ *workflow.Run, due amountDue) (amountDue, error) { return due, nil }))
}
