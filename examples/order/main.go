// Order is a workflow: it reserves stock, waits for an approval and takes a payment, or undoes what it has done.
package main

import (
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func main() { cli.Main(ringcore.Config{Services: services(logOnly{})}) }

func services(p provider) []ringcore.Service {
	orders := workflow.Service("orders", checkout.By(onCheckout), approve, charge.By(p.Charge), refund.By(p.Refund))
	return []ringcore.Service{orders, stock}
}

// provider takes payments. run.Key names the order, and run.ID is the idempotency key.
type provider interface {
	Charge(ctx context.Context, run typed.Run, cents uint32) (payment string, err error)
	// Refund pays back what the order was charged, if anything. A charge that arrives later must be refused.
	Refund(ctx context.Context, run typed.Run, _ none) (none, error)
}

// logOnly stands in for a real provider.
type logOnly struct{}

func (logOnly) Charge(ctx context.Context, run typed.Run, cents uint32) (string, error) {
	typed.Logger(ctx).Info("charging", "cents", cents)
	return "payment-" + run.ID, nil
}

func (logOnly) Refund(ctx context.Context, _ typed.Run, _ none) (none, error) {
	typed.Logger(ctx).Info("refunding")
	return none{}, nil
}
