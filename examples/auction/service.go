package main

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

type (
	none  = struct{}
	Offer struct {
		Seller  string `json:"seller"`
		Seconds int32  `json:"seconds"`
	}
	Bid struct {
		Bidder string `json:"bidder"`
		Amount int64  `json:"amount"`
	}
	Lot struct {
		State  string    `json:"state"` // open, then unsold or charging, then sold or unpaid
		Best   Bid       `json:"best,omitzero"`
		Seller string    `json:"seller"`
		Ends   time.Time `json:"ends"`
	}
)

var (
	open     = typed.Command[Offer, Lot]{Service: "auction", Name: "open"}
	bid      = typed.Command[Bid, Lot]{Service: "auction", Name: "bid"}
	get      = typed.Query[none, Lot]{Service: "auction", Name: "get"}
	closing  = typed.Command[none, none]{Service: "auction", Name: "close", Internal: true}
	charge   = typed.Task[Bid, none]{Service: "auction", Name: "charge", Then: paid, Else: declined, Retry: typed.Retry{For: typed.Forever}}
	paid     = typed.Command[none, none]{Service: "auction", Name: "paid", Internal: true}
	declined = typed.Command[typed.Failure, none]{Service: "auction", Name: "declined", Internal: true}
	credit   = typed.Command[int64, none]{Service: "wallet", Name: "credit", Internal: true}
	balance  = typed.Query[none, int64]{Service: "wallet", Name: "get"}

	errClosed = typed.NewError("lot_closed", 409)
	errTooLow = typed.NewError("bid_too_low", 409)
)

func onOpen(tx *ringcore.Tx, lot *Lot, o Offer) (Lot, error) {
	if o.Seller == "" || o.Seconds < 1 {
		return Lot{}, ringcore.Errorf(ringcore.CodeBadRequest, "an offer needs a seller, and seconds above 0")
	}
	if !typed.IsNew(tx) {
		return Lot{}, ringcore.Errorf(ringcore.CodeConflict, "the lot %q exists", tx.Key())
	}
	*lot = Lot{State: "open", Seller: o.Seller, Ends: tx.Now().Add(time.Duration(o.Seconds) * time.Second)}
	return *lot, closing.At(tx, "deadline", lot.Ends, none{})
}

func onGet(_ *ringcore.Tx, lot Lot, _ none) (Lot, error) { return lot, nil }

func onBid(tx *ringcore.Tx, lot *Lot, b Bid) (Lot, error) {
	switch {
	case typed.IsNew(tx):
		return Lot{}, ringcore.Errorf(ringcore.CodeNotFound, "there is no lot %q", tx.Key())
	case b.Bidder == "":
		return Lot{}, ringcore.Errorf(ringcore.CodeBadRequest, "a bid needs a bidder")
	case tx.Passed(lot.Ends):
		return Lot{}, errClosed
	case b.Amount <= lot.Best.Amount:
		return Lot{}, fmt.Errorf("%w: the best is %d", errTooLow, lot.Best.Amount)
	}
	lot.Best = b
	return *lot, nil
}

func onClose(tx *ringcore.Tx, lot *Lot, _ none) (none, error) {
	if lot.Best.Bidder == "" {
		lot.State = "unsold"
		return none{}, nil
	}
	lot.State = "charging"
	return none{}, charge.Start(tx, lot.Best)
}

func onPaid(tx *ringcore.Tx, lot *Lot, _ none) (none, error) {
	lot.State = "sold"
	return none{}, credit.Send(tx, lot.Seller, lot.Best.Amount)
}

func onDeclined(_ *ringcore.Tx, lot *Lot, _ typed.Failure) (none, error) {
	lot.State = "unpaid"
	return none{}, nil
}

func onCredit(_ *ringcore.Tx, wallet *int64, amount int64) (none, error) {
	*wallet += amount
	return none{}, nil
}

func onBalance(_ *ringcore.Tx, wallet int64, _ none) (int64, error) { return wallet, nil }
