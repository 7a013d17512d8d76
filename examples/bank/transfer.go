package main

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Order says what to transfer.
type Order struct {
	From  string `json:"from"`
	To    string `json:"to"`
	Cents uint32 `json:"cents"`
}

// Transfer is the state of a key of the service transfers.
type Transfer struct {
	Order
	State string    `json:"state"` // pending, then done or refused
	Why   string    `json:"why,omitempty"`
	Begun time.Time `json:"begun"`
}

var (
	start     = typed.Command[Order, Transfer]{Service: "transfers", Name: "start"}
	withdrawn = typed.Command[typed.Answer[int64], struct{}]{Service: "transfers", Name: "withdrawn", Internal: true}
	get       = typed.Query[struct{}, Transfer]{Service: "transfers", Name: "get"}
)

func onStart(tx *ringcore.Tx, t *Transfer, o Order) (Transfer, error) {
	switch {
	case o.From == "" || o.To == "" || o.Cents == 0:
		return *t, ringcore.Errorf(ringcore.CodeBadRequest, "a transfer needs from, to and cents")
	case t.Order == o: // a repeat
		return *t, nil
	case !typed.IsNew(tx):
		return *t, ringcore.Errorf(ringcore.CodeConflict, "%q is another transfer", tx.Key())
	}
	*t = Transfer{Order: o, State: "pending", Begun: tx.Now()}
	return *t, withdraw.Ask(tx, o.From, o.Cents, withdrawn, "")
}

func onWithdrawn(tx *ringcore.Tx, t *Transfer, answer typed.Answer[int64]) (struct{}, error) {
	if _, err := answer.Result(); err != nil { // nothing was withdrawn
		t.State = "refused"
		t.Why = err.Error()
		return struct{}{}, nil
	}
	t.State = "done"
	return struct{}{}, deposit.Send(tx, t.To, t.Cents)
}

func onGet(_ *ringcore.Tx, t Transfer, _ struct{}) (Transfer, error) { return t, nil }
