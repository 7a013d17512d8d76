//go:build linux && !released

package main

import (
	"context"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func label(w *workflow.Run, customer string) {
	w.Label("customer", customer)
	w.Label("region", "eu-west")
}

func findRare(ctx context.Context, on typed.Caller) ([]typed.Item[workflow.Status], error) {
	return workflow.Find(order.Service).All(ctx, on, workflow.Search{Labels: map[string]string{"customer": rareCustomer}})
}
