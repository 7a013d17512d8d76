package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// startNode opens a cluster of one node for an example, on free ports, with its records in memory.
func startNode(services ...ringcore.Service) (node *ringcore.Node, stop func()) {
	dir, err := os.MkdirTemp(os.Getenv("RINGCORE_TEST_TMPFS"), "ringcore-example-") // if that is not set, in os.TempDir
	exitOn(err)
	node, err = ringcore.Open(context.Background(), ringcore.Config{
		Dir: dir, Addr: "127.0.0.1:0", HTTPAddr: "off", Storage: "memory", Partitions: 8, WithoutKV: true, OneMachine: true,
		Services: services, Logger: slog.New(slog.DiscardHandler),
	})
	exitOn(err)
	exitOn(node.Ready(context.Background()))
	return node, func() { exitOn(errors.Join(node.Close(), os.RemoveAll(dir))) }
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// An order waits for an approval, and then takes the payment.
func Example() {
	checkout := workflow.Workflow[int, string]{Service: "orders", Name: "checkout", StopOnCancel: true}
	approved := workflow.Signal[string]{Service: "orders", Name: "approved"}
	charge := typed.Task[int, string]{Service: "orders", Name: "charge", Retry: typed.Retry{For: typed.Forever}}
	onCheckout := func(w *workflow.Run, cents int) (string, error) {
		approver, err := approved.Next(w).Wait()
		if err != nil {
			return "", err
		}
		receipt, err := workflow.Do(w, charge, cents).Wait()
		return receipt + ", approved by " + approver, err
	}
	pay := func(_ context.Context, _ typed.Run, cents int) (string, error) {
		return fmt.Sprint("paid ", cents), nil
	}
	node, stop := startNode(workflow.Service("orders", checkout.By(onCheckout), approved, charge.By(pay)))
	defer stop()
	ctx := context.Background()

	exitOn(checkout.Start(ctx, node, "order-1", 900))
	exitOn(approved.Send(ctx, node, "order-1", "ann"))
	fmt.Println(checkout.Result(ctx, node, "order-1"))
	// Output: paid 900, approved by ann <nil>
}
