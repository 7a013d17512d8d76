// Auction sells lots: a timer closes each, a task charges the winner, and a message credits the seller.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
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
	closing  = typed.Command[none, Lot]{Service: "auction", Name: "close", Internal: true}
	charge   = typed.Task[Bid, none]{Service: "auction", Name: "charge", Then: paid, Else: declined}
	paid     = typed.Command[none, Lot]{Service: "auction", Name: "paid", Internal: true}
	declined = typed.Command[typed.Failure, Lot]{Service: "auction", Name: "declined", Internal: true}
	credit   = typed.Command[int64, int64]{Service: "wallet", Name: "credit", Internal: true}
	balance  = typed.Query[none, int64]{Service: "wallet", Name: "get"}

	lots      typed.Records[Lot]
	wallets   typed.Records[int64]
	errClosed = typed.NewError("lot_closed", 409)
	errTooLow = typed.NewError("bid_too_low", 409)
)

func services(pay func(context.Context, typed.Run, Bid) (none, error)) []ringcore.Service {
	auction := typed.Methods{
		open.By(onOpen), bid.By(change(onBid)), get.By(onGet), closing.By(change(onClose)),
		charge.By(pay), paid.By(change(onPaid)), declined.By(change(onDeclined)),
	}
	wallet := typed.Methods{credit.By(onCredit), balance.By(onBalance)}
	return []ringcore.Service{
		{Name: "auction", New: func(ringcore.Partition) ringcore.Vnode { return auction }},
		{Name: "wallet", New: func(ringcore.Partition) ringcore.Vnode { return wallet }},
	}
}

func onOpen(tx *ringcore.Tx, o Offer) (Lot, error) {
	if o.Seller == "" || o.Seconds < 1 {
		return Lot{}, ringcore.Errorf(ringcore.CodeBadRequest, "an offer needs a seller, and seconds above 0")
	}
	if _, exists := tx.Get(tx.Key()); exists {
		return Lot{}, ringcore.Errorf(ringcore.CodeConflict, "the lot %q exists", tx.Key())
	}
	lot := Lot{State: "open", Seller: o.Seller, Ends: tx.Now().Add(time.Duration(o.Seconds) * time.Second)}
	if err := lots.Put(tx, tx.Key(), lot); err != nil {
		return Lot{}, err
	}
	return lot, closing.At(tx, "deadline", lot.Ends, none{})
}

func onGet(tx *ringcore.Tx, _ none) (Lot, error) {
	lot, ok, err := lots.Get(tx, tx.Key())
	if err == nil && !ok {
		err = ringcore.Errorf(ringcore.CodeNotFound, "there is no lot %q", tx.Key())
	}
	return lot, err
}

// change makes a command that reads the lot, lets fn change it, and stores it. An error undoes all.
func change[A any](fn func(*ringcore.Tx, *Lot, A) error) func(*ringcore.Tx, A) (Lot, error) {
	return func(tx *ringcore.Tx, args A) (Lot, error) {
		lot, err := onGet(tx, none{})
		if err != nil {
			return Lot{}, err
		}
		if err := fn(tx, &lot, args); err != nil {
			return Lot{}, err
		}
		return lot, lots.Put(tx, tx.Key(), lot)
	}
}

func onBid(tx *ringcore.Tx, lot *Lot, b Bid) error {
	switch {
	case b.Bidder == "":
		return ringcore.Errorf(ringcore.CodeBadRequest, "a bid needs a bidder")
	case tx.Passed(lot.Ends):
		return errClosed
	case b.Amount <= lot.Best.Amount:
		return fmt.Errorf("%w: the best is %d", errTooLow, lot.Best.Amount)
	}
	lot.Best = b
	return nil
}

func onClose(tx *ringcore.Tx, lot *Lot, _ none) error {
	if lot.Best.Bidder == "" {
		lot.State = "unsold"
		return nil
	}
	lot.State = "charging"
	return charge.Start(tx, lot.Best)
}

func onPaid(tx *ringcore.Tx, lot *Lot, _ none) error {
	lot.State = "sold"
	return credit.Send(tx, lot.Seller, lot.Best.Amount)
}

func onDeclined(_ *ringcore.Tx, lot *Lot, _ typed.Failure) error {
	lot.State = "unpaid"
	return nil
}

func onCredit(tx *ringcore.Tx, amount int64) (int64, error) {
	have, err := onBalance(tx, none{})
	if err != nil {
		return 0, err
	}
	return have + amount, wallets.Put(tx, tx.Key(), have+amount)
}

func onBalance(tx *ringcore.Tx, _ none) (int64, error) {
	have, _, err := wallets.Get(tx, tx.Key())
	return have, err
}

// chargeCard is where you call a payment provider, with run.ID as the idempotency key.
func chargeCard(_ context.Context, run typed.Run, b Bid) (none, error) {
	log.Printf("charging %s %d for %s", b.Bidder, b.Amount, run.Key)
	return none{}, nil
}

func main() { cli.Main(ringcore.Config{Services: services(chargeCard)}) }
