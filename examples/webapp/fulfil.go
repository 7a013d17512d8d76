package main

import (
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

type none = struct{}

// Order says what to ship.
type Order struct {
	Item string `json:"item"`
}

var (
	fulfil  = workflow.Workflow[Order, none]{Service: "orders", Name: "fulfil", StopOnCancel: true}
	approve = workflow.Signal[string]{Service: "orders", Name: "approve"} // carries the approver's name

	clearOutbox = typed.Task[none, none]{Service: "orders", Name: "clear-outbox", Retry: typed.Retry{For: typed.Forever}}
	ship        = typed.Task[Order, none]{Service: "orders", Name: "ship", Retry: typed.Retry{For: typed.Forever}}
)

// tasks are what the workflow does in the database. run.Key is the order's ID.
type tasks interface {
	ClearOutbox(ctx context.Context, run typed.Run, _ none) (none, error)
	Ship(ctx context.Context, run typed.Run, order Order) (none, error)
}

func services(t tasks) []ringcore.Service {
	return []ringcore.Service{
		workflow.Service("orders", fulfil.By(onFulfil), approve, clearOutbox.By(t.ClearOutbox), ship.By(t.Ship)),
	}
}

func onFulfil(w *workflow.Run, order Order) (none, error) {
	deleteRow := func() error { return workflow.Do(w, clearOutbox, none{}).Err() }
	w.Undo(deleteRow) // a cancel can interrupt a step, but not an Undo

	if err := deleteRow(); err != nil { // must be the first step
		return none{}, err
	}
	if err := approve.Next(w).Err(); err != nil {
		return none{}, err
	}
	return workflow.Do(w, ship, order).Wait()
}
