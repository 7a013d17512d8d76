package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// A reply after the payment: the run stores the payment's outcome in its key's state, and goes on. The handler follows that state.
//
// A run is deleted after Workflow.Keep, and its key could then start another. The state stays. So the run stores it
// before it charges, and a key that has a state never charges again.

// Payment is the state of an order's key.
type Payment struct {
	Item    string `json:"item"`
	Outcome string `json:"outcome"`
}

// The outcomes.
const (
	pending  = "pending"
	paid     = "paid"
	declined = "declined"
	undone   = "undone" // the order was cancelled or has failed, and any charge is refunded
)

var (
	order      = workflow.Workflow[string, none]{Service: "shop", Name: "order", StopOnCancel: true}
	getPayment = typed.Query[none, Payment]{Service: "shop", Name: "payment"}
	charge     = typed.Task[string, none]{Service: "shop", Name: "charge", Timeout: time.Minute, Retry: forever}
	refund     = typed.Task[string, none]{Service: "shop", Name: "refund", Timeout: time.Minute, Retry: forever}
	ship       = typed.Task[string, none]{Service: "shop", Name: "ship", Timeout: time.Minute, Retry: forever}
	recall     = typed.Task[string, none]{Service: "shop", Name: "recall", Timeout: time.Minute, Retry: forever}

	errDeclined = typed.NewError("declined", http.StatusPaymentRequired) // what the bank returns if it refuses a charge
	errKeyUsed  = typed.NewError("order_key_used", http.StatusConflict)
	errUndone   = typed.NewError("order_undone", http.StatusGone)
	errUnknown  = typed.NewError("payment_unknown", http.StatusInternalServerError)
)

// partner is another system whose work can be reversed. undo reverses what do has done for run.Key, if anything.
// It may overtake do, so the system must refuse that key from then on.
type partner struct{ do, undo outside }

// patience is how long a request waits for the payment.
const patience = 10 * time.Second

func shop(bank, warehouse partner) ringcore.Service {
	onGet := func(_ *ringcore.Tx, p Payment, _ none) (Payment, error) { return p, nil }
	return workflow.Service("shop", order.By(onOrder), getPayment.By(typed.Read(onGet)),
		charge.By(bank.do), refund.By(bank.undo), ship.By(warehouse.do), recall.By(warehouse.undo))
}

func onOrder(w *workflow.Run, item string) (none, error) {
	if err := claimKey(w, item); err != nil {
		return none{}, err
	}
	failure := undone
	w.Undo(func() error { return setOutcome(w, failure) }) // runs last, after the refund

	// A task that was cancelled or dropped may have done its work, and only lost the reply.
	w.Undo(func() error { return workflow.Do(w, refund, item).Err() })
	if err := workflow.Do(w, charge, item).Err(); err != nil {
		if errors.Is(err, errDeclined) {
			failure = declined
		}
		return none{}, err
	}
	if err := setOutcome(w, paid); err != nil {
		return none{}, err
	}

	w.Undo(func() error { return workflow.Do(w, recall, item).Err() })
	return workflow.Do(w, ship, item).Wait()
}

// claimKey fails if the key has ever had an order.
func claimKey(w *workflow.Run, item string) error {
	_, err := workflow.Update(w, "claim", func(p *Payment) (none, error) {
		if p.Outcome != "" {
			return none{}, errKeyUsed
		}
		*p = Payment{Item: item, Outcome: pending}
		return none{}, nil
	})
	return err
}

func setOutcome(w *workflow.Run, outcome string) error {
	_, err := workflow.Update(w, outcome, func(p *Payment) (none, error) {
		p.Outcome = outcome
		return none{}, nil
	})
	return err
}

// shopHandler answers 200 once the order is paid, or 202 if that takes too long. A request may be repeated at any time.
func shopHandler(on typed.Caller) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders/{key}/{item}", func(w http.ResponseWriter, r *http.Request) {
		outcome, err := placeOrder(r.Context(), on, r.PathValue("key"), r.PathValue("item"))
		switch {
		case err != nil:
			problem.Write(w, r, err)
		case outcome == paid:
			fmt.Fprintln(w, "paid")
		case outcome == declined:
			problem.Write(w, r, errDeclined)
		case outcome == undone:
			problem.Write(w, r, fmt.Errorf("%w: any charge is refunded. Order again under a new key", errUndone))
		default:
			w.WriteHeader(http.StatusAccepted)
			fmt.Fprintln(w, "the payment is under way: send this request again")
		}
	})
	return mux
}

func placeOrder(ctx context.Context, on typed.Caller, key, item string) (outcome string, _ error) {
	p, err := getPayment.Do(ctx, on, key, none{})
	if errors.Is(err, ringcore.ErrNotFound) {
		p.Item = item
		err = order.Start(ctx, on, key, item) // a conflict if a request for another item was quicker
	}
	if err != nil {
		return "", err
	}
	if p.Item != item {
		return "", fmt.Errorf("%w: it is for another item. Give each order a key of its own", errKeyUsed)
	}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for p, err := range getPayment.Follow(waiting, on, key, none{}) {
		if err == nil && p.Outcome != pending {
			return p.Outcome, nil
		}
	}
	return lateOutcome(ctx, on, key)
}

// lateOutcome tells a slow payment from one whose run was killed, and will never store an outcome.
func lateOutcome(ctx context.Context, on typed.Caller, key string) (string, error) {
	run, err := order.Status().Do(ctx, on, key, none{})
	ended := errors.Is(err, ringcore.ErrNotFound) || !run.Ended.IsZero()
	if !ended {
		return pending, err
	}
	p, err := getPayment.Do(ctx, on, key, none{}) // the run may have ended just now
	if p.Outcome == pending {
		return "", fmt.Errorf("%w: the order was stopped, and may have been charged. Ask the shop", errUnknown)
	}
	return p.Outcome, err
}
