package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// To run tasks in parallel, begin them all and then wait for each.
func ExampleDo() {
	trip := workflow.Workflow[string, []string]{Service: "trips", Name: "trip", StopOnCancel: true}
	book := typed.Task[string, string]{Service: "trips", Name: "book", Timeout: 30 * time.Second, Retry: typed.Retry{For: typed.Forever}}
	onTrip := func(w *workflow.Run, city string) ([]string, error) {
		flight := workflow.Do(w, book, "a flight to "+city)
		hotel := workflow.Do(w, book, "a hotel in "+city)
		ticket, err := flight.Wait()
		if err != nil {
			return nil, err
		}
		room, err := hotel.Wait()
		return []string{ticket, room}, err
	}
	onBook := func(_ context.Context, _ typed.Run, what string) (string, error) { return "booked " + what, nil }
	node, stop := startNode(workflow.Service("trips", trip.By(onTrip), book.By(onBook)))
	defer stop()
	ctx := context.Background()

	exitOn(trip.Start(ctx, node, "trip-1", "Oslo"))
	bookings, err := trip.Result(ctx, node, "trip-1")
	fmt.Printf("%q %v\n", bookings, err)
	// Output: ["booked a flight to Oslo" "booked a hotel in Oslo"] <nil>
}

// Call runs a command of another service exactly once, so no invoice number is skipped or used twice.
func ExampleCall() {
	next := typed.Command[struct{}, int]{Service: "numbers", Name: "next"}
	onNext := func(_ *ringcore.Tx, last *int, _ struct{}) (int, error) {
		*last++
		return *last, nil
	}
	bill := workflow.Workflow[string, string]{Service: "bills", Name: "bill", StopOnCancel: true}
	onBill := func(w *workflow.Run, customer string) (string, error) {
		number, err := workflow.Call(w, next, "invoices", struct{}{}).Wait()
		return fmt.Sprintf("invoice %d for %s", number, customer), err
	}
	node, stop := startNode(typed.Service("numbers", next.By(typed.Update(onNext))), workflow.Service("bills", bill.By(onBill)))
	defer stop()
	ctx := context.Background()

	exitOn(bill.Start(ctx, node, "order-1", "ann"))
	fmt.Println(bill.Result(ctx, node, "order-1"))
	// Output: invoice 1 for ann <nil>
}

// A child is a run of its own. Derive its key from the parent's, so that no other run uses it.
func ExampleChild() {
	order := workflow.Workflow[string, string]{Service: "orders", Name: "order", StopOnCancel: true}
	ship := workflow.Workflow[string, string]{Service: "orders", Name: "ship", StopOnCancel: true}
	onOrder := func(w *workflow.Run, item string) (string, error) {
		return workflow.Child(w, ship, w.Key()+"/parcel", item).Wait()
	}
	onShip := func(w *workflow.Run, item string) (string, error) { return item + " in " + w.Key(), nil }
	node, stop := startNode(workflow.Service("orders", order.By(onOrder), ship.By(onShip)))
	defer stop()
	ctx := context.Background()

	exitOn(order.Start(ctx, node, "order-1", "lamp"))
	fmt.Println(order.Result(ctx, node, "order-1"))
	// Output: lamp in order-1/parcel <nil>
}

// A run waits for a signal, with a timer as its deadline.
func ExampleRun_First() {
	offer := workflow.Workflow[time.Duration, string]{Service: "offers", Name: "offer", StopOnCancel: true}
	reply := workflow.Signal[string]{Service: "offers", Name: "reply"}
	onOffer := func(w *workflow.Run, valid time.Duration) (string, error) {
		answer := reply.Next(w)
		deadline := w.After(valid)
		first, err := w.First(answer, deadline)
		if err != nil {
			return "", err
		}
		if first == deadline {
			return "expired", nil
		}
		return answer.Wait()
	}
	node, stop := startNode(workflow.Service("offers", offer.By(onOffer), reply))
	defer stop()
	ctx := context.Background()

	exitOn(offer.Start(ctx, node, "offer-1", 48*time.Hour))
	exitOn(reply.Send(ctx, node, "offer-1", "accepted"))
	fmt.Println(offer.Result(ctx, node, "offer-1"))
	exitOn(offer.Start(ctx, node, "offer-2", time.Millisecond))
	fmt.Println(offer.Result(ctx, node, "offer-2"))
	// Output:
	// accepted <nil>
	// expired <nil>
}

// Local records a value that may change, so that the run keeps the one that it saw first.
// Run.Now and Run.Rand do the same for the time and for random numbers.
func ExampleLocal() {
	var listPrice atomic.Int64
	quote := workflow.Workflow[struct{}, int64]{Service: "quotes", Name: "quote", StopOnCancel: true}
	accept := workflow.Signal[struct{}]{Service: "quotes", Name: "accept"}
	onQuote := func(w *workflow.Run, _ struct{}) (int64, error) {
		price, err := workflow.Local(w, "price", func() (int64, error) { return listPrice.Load(), nil })
		if err != nil {
			return 0, err
		}
		return price, accept.Next(w).Err()
	}
	node, stop := startNode(workflow.Service("quotes", quote.By(onQuote), accept))
	defer stop()
	ctx := context.Background()

	listPrice.Store(900)
	exitOn(quote.Start(ctx, node, "quote-1", struct{}{}))
	listPrice.Store(1200)
	exitOn(accept.Send(ctx, node, "quote-1", struct{}{}))
	fmt.Println(quote.Result(ctx, node, "quote-1"))
	// Output: 900 <nil>
}

// Update writes the state of the run's key, which a query can read while the run waits.
func ExampleUpdate() {
	deliver := workflow.Workflow[string, struct{}]{Service: "parcels", Name: "deliver", StopOnCancel: true}
	arrived := workflow.Signal[struct{}]{Service: "parcels", Name: "arrived"}
	track := typed.Query[struct{}, string]{Service: "parcels", Name: "track"}
	onDeliver := func(w *workflow.Run, city string) (struct{}, error) {
		_, err := workflow.Update(w, "depart", func(where *string) (struct{}, error) {
			*where = "on the way to " + city
			return struct{}{}, nil
		})
		if err != nil {
			return struct{}{}, err
		}
		return arrived.Next(w).Wait()
	}
	onTrack := func(_ *ringcore.Tx, where string, _ struct{}) (string, error) { return where, nil }
	node, stop := startNode(workflow.Service("parcels", deliver.By(onDeliver), arrived, track.By(typed.Read(onTrack))))
	defer stop()
	ctx := context.Background()

	exitOn(deliver.Start(ctx, node, "parcel-1", "Oslo"))
	fmt.Println(track.Do(ctx, node, "parcel-1", struct{}{}))
	// Output: on the way to Oslo <nil>
}

// When the function returns an error, its compensations run, last first.
func ExampleRun_Undo() {
	errFull := typed.NewError("fully_booked", 409)
	trip := workflow.Workflow[[]string, struct{}]{Service: "trips", Name: "trip", StopOnCancel: true}
	book := typed.Task[string, struct{}]{Service: "trips", Name: "book", Retry: typed.Retry{For: typed.Forever}}
	release := typed.Task[string, struct{}]{Service: "trips", Name: "release", Retry: typed.Retry{For: typed.Forever}}
	onTrip := func(w *workflow.Run, parts []string) (struct{}, error) {
		for _, part := range parts {
			w.Undo(func() error { return workflow.Do(w, release, part).Err() })
			if err := workflow.Do(w, book, part).Err(); err != nil {
				return struct{}{}, err
			}
		}
		return struct{}{}, nil
	}
	onBook := func(_ context.Context, _ typed.Run, part string) (struct{}, error) {
		if part == "hotel" {
			return struct{}{}, errFull
		}
		return struct{}{}, nil
	}
	onRelease := func(_ context.Context, _ typed.Run, part string) (struct{}, error) {
		fmt.Println("release the", part, "if it is booked")
		return struct{}{}, nil
	}
	node, stop := startNode(workflow.Service("trips", trip.By(onTrip), book.By(onBook), release.By(onRelease)))
	defer stop()
	ctx := context.Background()

	exitOn(trip.Start(ctx, node, "trip-1", []string{"flight", "hotel", "car"}))
	_, err := trip.Result(ctx, node, "trip-1")
	fmt.Println("fully booked:", errors.Is(err, errFull))
	// Output:
	// release the hotel if it is booked
	// release the flight if it is booked
	// fully booked: true
}
