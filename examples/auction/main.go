// Auction sells lots: a timer closes each, a task charges the winner, and a message credits the seller.
package main

import (
	"context"
	"log"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

func main() { cli.Main(ringcore.Config{Services: services(chargeCard)}) }

// chargeCard is where you call a payment provider, with run.ID as the idempotency key.
func chargeCard(_ context.Context, run typed.Run, b Bid) (none, error) {
	log.Printf("charging %s %d for %s", b.Bidder, b.Amount, run.Key)
	return none{}, nil
}
