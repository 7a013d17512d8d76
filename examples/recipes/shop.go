package main

import (
	"cmp"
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

// Payment is the state of an order's key, once the payment has an outcome.
type Payment struct {
	Outcome string `json:"outcome"` // paid or declined; a zero state would not be stored
}

var (
	order      = workflow.Workflow[string, none]{Service: "shop", Name: "order"}
	getPayment = typed.Query[none, Payment]{Service: "shop", Name: "payment"}
	charge     = typed.Task[string, none]{Service: "shop", Name: "charge", Timeout: time.Minute, Retry: forever}
	ship       = typed.Task[string, none]{Service: "shop", Name: "ship", Timeout: time.Minute, Retry: forever}
)

// patience is how long a request waits for the payment.
const patience = 10 * time.Second

func shop(bank, warehouse outside) ringcore.Service {
	onGet := func(_ *ringcore.Tx, p Payment, _ none) (Payment, error) { return p, nil }
	return workflow.Service("shop", order.By(onOrder), getPayment.By(typed.Read(onGet)), charge.By(bank), ship.By(warehouse))
}

func onOrder(w *workflow.Run, item string) (none, error) {
	declined := workflow.Do(w, charge, item).Err()
	if w.Canceled() { // the charge may still succeed: examples/order refunds it
		return none{}, declined
	}
	_, err := workflow.Update(w, "reply", func(p *Payment) (none, error) {
		p.Outcome = "paid"
		if declined != nil {
			p.Outcome = "declined"
		}
		return none{}, nil
	})
	if err := cmp.Or(declined, err); err != nil {
		return none{}, err
	}
	return workflow.Do(w, ship, item).Wait()
}

// shopHandler answers 200 or 402, or 202 if the payment takes too long. A request may be repeated.
func shopHandler(on typed.Caller) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders/{key}/{item}", func(w http.ResponseWriter, r *http.Request) {
		p, decided, err := placeOrder(r.Context(), on, r.PathValue("key"), r.PathValue("item"))
		switch {
		case err != nil:
			problem.Write(w, r, err)
		case !decided:
			w.WriteHeader(http.StatusAccepted)
			fmt.Fprintln(w, "the payment is under way: send this request again")
		case p.Outcome != "paid":
			http.Error(w, "declined", http.StatusPaymentRequired)
		default:
			fmt.Fprintln(w, "paid")
		}
	})
	return mux
}

func placeOrder(ctx context.Context, on typed.Caller, key, item string) (p Payment, decided bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	p, err = getPayment.Do(ctx, on, key, none{}) // the state outlasts the run, so even a late repeat charges nothing
	if !errors.Is(err, ringcore.ErrNotFound) {
		return p, err == nil, err
	}
	if err := order.Start(ctx, on, key, item); err != nil {
		return p, false, err
	}
	for p, err := range getPayment.Follow(ctx, on, key, none{}) {
		if err == nil {
			return p, true, nil
		}
	}
	return p, false, nil
}
