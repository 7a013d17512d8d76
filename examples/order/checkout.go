package main

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

type none = struct{}

// Order says what to buy, and its price.
type Order struct {
	Item  string `json:"item"`
	Count uint32 `json:"count"`
	Cents uint32 `json:"cents"`
}

var (
	checkout = workflow.Workflow[Order, string]{Service: "orders", Name: "checkout", StopOnCancel: true} // returns the payment's id
	approve  = workflow.Signal[none]{Service: "orders", Name: "approve"}

	errNotApproved = typed.NewError("not_approved", 409)
)

var (
	charge = typed.Task[uint32, string]{Service: "orders", Name: "charge", Timeout: 30 * time.Second, Retry: typed.Retry{For: typed.Forever}}
	refund = typed.Task[none, none]{Service: "orders", Name: "refund", Timeout: 30 * time.Second, Retry: typed.Retry{For: typed.Forever}}
)

func onCheckout(w *workflow.Run, o Order) (string, error) {
	if o.Item == "" || len(o.Item) > 100 || o.Count == 0 {
		return "", ringcore.Errorf(ringcore.CodeBadRequest, "an order needs an item of 1 to 100 bytes, and a count")
	}

	w.Undo(func() error { return workflow.Call(w, release, o.Item, w.Key()).Err() })
	if err := workflow.Call(w, reserve, o.Item, Reservation{w.Key(), o.Count}).Err(); err != nil {
		return "", err
	}

	deadline := w.After(48 * time.Hour)
	first, err := w.First(approve.Next(w), deadline)
	if err != nil {
		return "", err
	}
	if first == deadline {
		return "", errNotApproved
	}

	w.Undo(func() error { return workflow.Do(w, refund, none{}).Err() })
	return workflow.Do(w, charge, o.Cents).Wait()
}
