// Auction sells lots: a timer closes each, a task charges the winner, and a message credits the seller.
package main

import (
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

func main() { cli.Main(ringcore.Config{Services: services(chargeCard)}) }

func services(pay func(context.Context, typed.Run, Bid) (none, error)) []ringcore.Service {
	auction := typed.Service("auction",
		open.By(typed.Update(onOpen)), bid.By(typed.Update(onBid)), get.By(typed.Read(onGet)),
		closing.By(typed.Update(onClose)),
		charge.By(pay), paid.By(typed.Update(onPaid)), declined.By(typed.Update(onDeclined)),
	)
	wallet := typed.Service("wallet", credit.By(typed.Update(onCredit)), balance.By(typed.Read(onBalance)))
	return []ringcore.Service{auction, wallet}
}

// chargeCard is where you call a payment provider, with run.ID as the idempotency key.
func chargeCard(ctx context.Context, run typed.Run, b Bid) (none, error) {
	typed.Logger(ctx).Info("charging", "bidder", b.Bidder, "amount", b.Amount, "payment", run.ID)
	return none{}, nil
}
