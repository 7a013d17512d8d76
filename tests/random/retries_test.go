package random

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// A booking is a workflow whose provider fails the first tries of each task. An operator retries it amid the faults.

const (
	agencyName  = "agency"
	failedTries = 2
)

// The kinds of bookings.
const (
	plainBooking  = "plain"
	undoneBooking = "undone" // it is held in an Undo, and later started afresh
	parentBooking = "parent" // of a plain one
)

// dossier is the state of a booking's key. It stands for the other systems, so it needs no memory outside the cluster.
type dossier struct {
	Seats, Released int
	Tries           map[string][]string // their IDs, by item
}

type providerTry struct{ Item, ID string }

var (
	booking     = workflow.Workflow[string, none]{Service: agencyName, Name: "booking", Keep: 10 * 365 * 24 * time.Hour} // clocks jump by a year
	takeSeat    = typed.Command[none, none]{Service: agencyName, Name: "take seat"}
	releaseSeat = typed.Command[none, none]{Service: agencyName, Name: "release seat"}
	noteTry     = typed.Command[providerTry, int]{Service: agencyName, Name: "note try"}
	showDossier = typed.Query[none, dossier]{Service: agencyName, Name: "dossier"}
	askProvider = typed.Task[string, none]{Service: agencyName, Name: "ask provider", Retry: typed.Retry{Tries: 1}}
)

func agencyService() ringcore.Service {
	return workflow.Service(agencyName, booking.By(onBooking), askProvider.By(onAskProvider), noteTry.By(typed.Update(onNoteTry)),
		takeSeat.By(atDossier(func(d *dossier) { d.Seats++ })),
		releaseSeat.By(atDossier(func(d *dossier) { d.Released++ })),
		showDossier.By(typed.Read(func(_ *ringcore.Tx, d dossier, _ none) (dossier, error) { return d, nil })),
	)
}

func atDossier(change func(*dossier)) func(*ringcore.Tx, none) (none, error) {
	return typed.Update(func(_ *ringcore.Tx, d *dossier, _ none) (none, error) {
		change(d)
		return none{}, nil
	})
}

func onBooking(w *workflow.Run, kind string) (none, error) {
	switch kind {
	case parentBooking:
		return workflow.Child(w, booking, w.Key()+" child", plainBooking).Wait()
	case undoneBooking:
		w.Undo(func() error { return workflow.Call(w, releaseSeat, w.Key(), none{}).Err() })
		w.Undo(func() error { return workflow.Do(w, askProvider, "refund").Err() })
	}
	if err := workflow.Call(w, takeSeat, w.Key(), none{}).Err(); err != nil {
		return none{}, err
	}
	flight, room := workflow.Do(w, askProvider, "flight"), workflow.Do(w, askProvider, "room")
	if err := flight.Err(); err != nil {
		return none{}, err
	}
	return room.Wait()
}

func onNoteTry(_ *ringcore.Tx, d *dossier, try providerTry) (int, error) {
	if d.Tries == nil {
		d.Tries = make(map[string][]string)
	}
	d.Tries[try.Item] = append(d.Tries[try.Item], try.ID)
	return len(d.Tries[try.Item]), nil
}

func onAskProvider(ctx context.Context, run typed.Run, item string) (none, error) {
	tries, err := noteTry.FromTask(ctx, providerTry{item, run.ID})
	if err != nil || tries <= failedTries {
		return none{}, errors.New("the provider is down")
	}
	return none{}, nil
}

func bookingKey(i int) string { return fmt.Sprint("booking ", i) }

// retryBooking starts afresh only what may have been undone.
func retryBooking(ctx context.Context, at *node.Node, key, kind string) error {
	if kind == undoneBooking {
		return booking.RetryAfresh(ctx, at, key)
	}
	return booking.Retry(ctx, at, key)
}

// bookSoon starts a booking, and retries it at random nodes and moments of the next seconds, whatever its state.
func (r *run) bookSoon() {
	key, kind := bookingKey(len(r.bookings)), testcluster.Pick(r.rand, []string{plainBooking, undoneBooking, parentBooking})
	r.bookings = append(r.bookings, kind)
	r.insist("start "+key, func(at *node.Node) error {
		_, err := booking.Command().Once(key).Do(r.t.Context(), at, key, kind)
		return err
	})
	for range 6 {
		at, wait := r.running(), testcluster.Between(r.rand, time.Millisecond, 4*time.Second)
		r.relay.kicks.Go(func() {
			time.Sleep(wait)
			if err := retryBooking(r.t.Context(), at, key, kind); errors.Is(err, ringcore.ErrConflict) {
				r.t.Errorf("the retry of a %s booking: %v", kind, err)
			}
		})
	}
}

// wantBooked retries each booking until it has completed, and checks what it has done.
func (r *run) wantBooked() {
	for i, kind := range r.bookings {
		key := bookingKey(i)
		r.insist("complete "+key, func(at *node.Node) error {
			status, err := booking.Status().Do(r.t.Context(), at, key, none{})
			if err != nil || status.State == workflow.Completed {
				return err
			}
			return errors.Join(fmt.Errorf("it is %+v", status), retryBooking(r.t.Context(), at, key, kind))
		})
		if kind == parentBooking {
			key += " child"
		}
		d, err := showDossier.Do(r.t.Context(), r.running(), key, none{})
		r.c.Must(err)
		if wrong := d.wrong(); wrong != "" {
			r.t.Errorf("%s (%s) %s: %+v", key, kind, wrong, d)
		}
	}
}

// wrong is for a booking that has completed. Each start, first or afresh, takes one seat and has one ID for each item.
func (d *dossier) wrong() string {
	ids := func(item string) int { return len(slices.Compact(slices.Clone(d.Tries[item]))) }
	switch {
	case d.Seats != d.Released+1:
		return "has repeated or lost a call"
	case min(len(d.Tries["flight"]), len(d.Tries["room"])) <= failedTries:
		return "has completed without a task"
	case max(ids("flight"), ids("room")) > d.Seats, ids("refund") != d.Released:
		return "has given a task the wrong ID"
	}
	return ""
}
