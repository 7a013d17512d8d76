package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Cancel makes the run's present wait fail, so that it can undo its steps. Kill ends it without running more of its code.
func ExampleWorkflow_Cancel() {
	trial := workflow.Workflow[int, struct{}]{Service: "trials", Name: "trial", StopOnCancel: true}
	onTrial := func(w *workflow.Run, days int) (struct{}, error) {
		return w.After(time.Duration(days) * 24 * time.Hour).Wait()
	}
	node, stop := startNode(workflow.Service("trials", trial.By(onTrial)))
	defer stop()
	ctx := context.Background()

	exitOn(trial.Start(ctx, node, "ann", 30))
	exitOn(trial.Cancel(ctx, node, "ann"))
	_, err := trial.Result(ctx, node, "ann")
	fmt.Println("canceled:", errors.Is(err, workflow.ErrCanceled))

	exitOn(trial.Start(ctx, node, "bob", 30))
	exitOn(trial.Kill(ctx, node, "bob"))
	_, err = trial.Result(ctx, node, "bob")
	fmt.Println("killed:", errors.Is(err, workflow.ErrKilled))
	// Output:
	// canceled: true
	// killed: true
}

// A run that has failed during an outage continues at the step that failed. Earlier steps are not repeated.
func ExampleWorkflow_Retry() {
	var bankIsUp atomic.Bool
	checkout := workflow.Workflow[string, string]{Service: "orders", Name: "checkout", StopOnCancel: true}
	reserve := typed.Task[string, struct{}]{Service: "orders", Name: "reserve", Retry: typed.Retry{For: typed.Forever}}
	charge := typed.Task[string, string]{Service: "orders", Name: "charge", Retry: typed.Retry{Tries: 1}}
	onCheckout := func(w *workflow.Run, item string) (string, error) {
		if err := workflow.Do(w, reserve, item).Err(); err != nil {
			return "", err
		}
		return workflow.Do(w, charge, item).Wait()
	}
	onReserve := func(_ context.Context, _ typed.Run, item string) (struct{}, error) {
		fmt.Println("reserving the", item)
		return struct{}{}, nil
	}
	onCharge := func(_ context.Context, _ typed.Run, item string) (string, error) {
		if !bankIsUp.Load() {
			return "", errors.New("the bank is down")
		}
		return "paid for the " + item, nil
	}
	node, stop := startNode(workflow.Service("orders", checkout.By(onCheckout), reserve.By(onReserve), charge.By(onCharge)))
	defer stop()
	ctx := context.Background()

	exitOn(checkout.Start(ctx, node, "order-1", "lamp"))
	_, err := checkout.Result(ctx, node, "order-1")
	fmt.Println(err)

	bankIsUp.Store(true)
	exitOn(checkout.Retry(ctx, node, "order-1"))
	fmt.Println(checkout.Result(ctx, node, "order-1"))
	// Output:
	// reserving the lamp
	// the bank is down
	// paid for the lamp <nil>
}

// A key cannot start another run while its ended run is kept. Free removes that run.
func ExampleWorkflow_Free() {
	greet := workflow.Workflow[string, string]{Service: "door", Name: "greet", StopOnCancel: true}
	onGreet := func(w *workflow.Run, word string) (string, error) { return word + " " + w.Key(), nil }
	node, stop := startNode(workflow.Service("door", greet.By(onGreet)))
	defer stop()
	ctx := context.Background()

	for _, word := range []string{"hello", "goodbye"} {
		exitOn(greet.Start(ctx, node, "ann", word))
		fmt.Println(greet.Result(ctx, node, "ann"))
		exitOn(greet.Free(ctx, node, "ann"))
	}
	// Output:
	// hello ann <nil>
	// goodbye ann <nil>
}

// List finds the runs of a service, and Status has the steps of one.
func ExampleList() {
	trial := workflow.Workflow[int, struct{}]{Service: "trials", Name: "trial", StopOnCancel: true}
	onTrial := func(w *workflow.Run, days int) (struct{}, error) {
		return w.After(time.Duration(days) * 24 * time.Hour).Wait()
	}
	node, stop := startNode(workflow.Service("trials", trial.By(onTrial)))
	defer stop()
	ctx := context.Background()

	exitOn(trial.Start(ctx, node, "ann", 30))
	runs, err := workflow.List("trials").All(ctx, node, workflow.Filter{State: workflow.Running})
	exitOn(err)
	for _, run := range runs {
		status, err := trial.Status().Do(ctx, node, run.Key, struct{}{})
		exitOn(err)
		fmt.Println(run.Key, "is", status.State, "and waits for a", status.Steps[0].Kind)
	}
	// Output: ann is running and waits for a timer
}

// A subscription restarts after each renewal (continue-as-new), so that its journal stays short. Unread signals stay.
func ExampleWorkflow_Restart() {
	subscribe := workflow.Workflow[int, string]{Service: "plans", Name: "subscribe", StopOnCancel: true}
	renew := workflow.Signal[bool]{Service: "plans", Name: "renew"}
	onSubscribe := func(w *workflow.Run, month int) (string, error) {
		again, err := renew.Next(w).Wait()
		if err != nil {
			return "", err
		}
		if again {
			return subscribe.Restart(month + 1)
		}
		return fmt.Sprint("ended in month ", month), nil
	}
	node, stop := startNode(workflow.Service("plans", subscribe.By(onSubscribe), renew))
	defer stop()
	ctx := context.Background()

	exitOn(subscribe.Start(ctx, node, "ann", 1))
	for _, again := range []bool{true, true, false} {
		exitOn(renew.Send(ctx, node, "ann", again))
	}
	fmt.Println(subscribe.Result(ctx, node, "ann"))
	// Output: ended in month 3 <nil>
}

// A release adds a step behind a Change. Once all nodes have that release, new runs take the step.
// Runs that were already past this point do not.
func ExampleChange() {
	screening := workflow.Change{Name: "screening"}
	signup := workflow.Workflow[string, string]{Service: "users", Name: "signup", StopOnCancel: true}
	screen := typed.Task[string, struct{}]{Service: "users", Name: "screen", Retry: typed.Retry{For: typed.Forever}}
	onSignup := func(w *workflow.Run, name string) (string, error) {
		if w.Has(screening) {
			if err := workflow.Do(w, screen, name).Err(); err != nil {
				return "", err
			}
		}
		return "welcome, " + name, nil
	}
	onScreen := func(_ context.Context, _ typed.Run, name string) (struct{}, error) {
		fmt.Println("screening", name)
		return struct{}{}, nil
	}
	node, stop := startNode(workflow.Service("users", signup.By(onSignup), screen.By(onScreen), screening))
	defer stop()
	ctx := context.Background()

	exitOn(signup.Start(ctx, node, "user-1", "ann"))
	fmt.Println(signup.Result(ctx, node, "user-1"))
	// Output:
	// screening ann
	// welcome, ann <nil>
}

// A run that has been undone cannot go on at its failed step. RetryAfresh takes all its steps again.
func ExampleWorkflow_RetryAfresh() {
	var bankIsUp atomic.Bool
	checkout := workflow.Workflow[string, string]{Service: "orders", Name: "checkout", StopOnCancel: true}
	stock := typed.Task[string, struct{}]{Service: "orders", Name: "stock", Retry: typed.Retry{For: typed.Forever}}
	charge := typed.Task[string, string]{Service: "orders", Name: "charge", Retry: typed.Retry{Tries: 1}}
	onCheckout := func(w *workflow.Run, item string) (string, error) {
		w.Undo(func() error { return workflow.Do(w, stock, "release the "+item).Err() })
		if err := workflow.Do(w, stock, "reserve the "+item).Err(); err != nil {
			return "", err
		}
		return workflow.Do(w, charge, item).Wait()
	}
	onStock := func(_ context.Context, _ typed.Run, order string) (struct{}, error) {
		fmt.Println(order)
		return struct{}{}, nil
	}
	onCharge := func(_ context.Context, _ typed.Run, item string) (string, error) {
		if !bankIsUp.Load() {
			return "", errors.New("the bank is down")
		}
		return "paid for the " + item, nil
	}
	node, stop := startNode(workflow.Service("orders", checkout.By(onCheckout), stock.By(onStock), charge.By(onCharge)))
	defer stop()
	ctx := context.Background()

	exitOn(checkout.Start(ctx, node, "order-1", "lamp"))
	_, err := checkout.Result(ctx, node, "order-1")
	fmt.Println(err)

	bankIsUp.Store(true)
	exitOn(checkout.RetryAfresh(ctx, node, "order-1"))
	fmt.Println(checkout.Result(ctx, node, "order-1"))
	// Output:
	// reserve the lamp
	// release the lamp
	// the bank is down
	// reserve the lamp
	// paid for the lamp <nil>
}

// A compensation that can never succeed holds its run. SkipUndo gives it up, so that the others run.
func ExampleWorkflow_SkipUndo() {
	trip := workflow.Workflow[[]string, struct{}]{Service: "trips", Name: "trip", StopOnCancel: true}
	release := typed.Task[string, struct{}]{Service: "trips", Name: "release", Retry: typed.Retry{For: typed.Forever}}
	onTrip := func(w *workflow.Run, parts []string) (struct{}, error) {
		for _, part := range parts {
			w.Undo(func() error { return workflow.Do(w, release, part).Err() })
		}
		return struct{}{}, errors.New("the trip is off")
	}
	onRelease := func(_ context.Context, _ typed.Run, part string) (struct{}, error) {
		if part == "hotel" {
			return struct{}{}, typed.Permanent(errors.New("the hotel has closed"))
		}
		fmt.Println("released the", part)
		return struct{}{}, nil
	}
	node, stop := startNode(workflow.Service("trips", trip.By(onTrip), release.By(onRelease)))
	defer stop()
	ctx := context.Background()

	exitOn(trip.Start(ctx, node, "trip-1", []string{"flight", "hotel"}))
	for status, err := range trip.Status().Follow(ctx, node, "trip-1", struct{}{}) {
		exitOn(err)
		if status.State == workflow.Held {
			break
		}
	}
	exitOn(trip.SkipUndo(ctx, node, "trip-1"))
	_, err := trip.Result(ctx, node, "trip-1")
	fmt.Println(err)
	// Output:
	// released the flight
	// the trip is off
}
