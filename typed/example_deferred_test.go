package typed_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// setState is the handler of a command that replaces its key's state.
func setState[S any](_ *ringcore.Tx, state *S, value S) (struct{}, error) {
	*state = value
	return struct{}{}, nil
}

// getState is the handler of a query that returns its key's state.
func getState[S any](_ *ringcore.Tx, state S, _ struct{}) (S, error) { return state, nil }

// awaitState follows a query until its key has a state, and returns that.
func awaitState[S any](ctx context.Context, node *ringcore.Node, get typed.Query[struct{}, S], key string) (state S, err error) {
	for state, err = range get.Follow(ctx, node, key, struct{}{}) {
		if !errors.Is(err, ringcore.ErrNotFound) {
			break
		}
	}
	return state, err
}

// A timer runs a command of the same key later, exactly once.
func ExampleCommand_At() {
	set := typed.Command[time.Duration, struct{}]{Service: "alarms", Name: "set"}
	ring := typed.Command[string, struct{}]{Service: "alarms", Name: "ring", Internal: true}
	get := typed.Query[struct{}, string]{Service: "alarms", Name: "get"}
	onSet := func(tx *ringcore.Tx, d time.Duration) (struct{}, error) {
		return struct{}{}, ring.At(tx, "alarm", tx.Now().Add(d), "rang after "+d.String())
	}
	alarms := typed.Service("alarms",
		set.By(onSet), ring.By(typed.Update(setState[string])), get.By(typed.Read(getState[string])),
	)
	node, stop := startNode(alarms)
	defer stop()
	ctx := context.Background()

	_, err := set.Do(ctx, node, "ann", time.Hour)
	exitOn(err)
	_, err = set.Do(ctx, node, "ann", time.Millisecond) // replaces the timer of the same name
	exitOn(err)
	fmt.Println(awaitState(ctx, node, get, "ann"))
	// Output: rang after 1ms <nil>
}

// A message runs a command of another key, exactly once, after the sending command has committed.
func ExampleCommand_Send() {
	invite := typed.Command[string, struct{}]{Service: "users", Name: "invite"}
	notify := typed.Command[string, struct{}]{Service: "users", Name: "notify", Internal: true}
	get := typed.Query[struct{}, string]{Service: "users", Name: "get"}
	onInvite := func(tx *ringcore.Tx, friend string) (struct{}, error) {
		return struct{}{}, notify.Send(tx, friend, "invited by "+string(tx.Key()))
	}
	users := typed.Service("users",
		invite.By(onInvite), notify.By(typed.Update(setState[string])), get.By(typed.Read(getState[string])),
	)
	node, stop := startNode(users)
	defer stop()
	ctx := context.Background()

	_, err := invite.Do(ctx, node, "ann", "bob")
	exitOn(err)
	fmt.Println(awaitState(ctx, node, get, "bob"))
	// Output: invited by ann <nil>
}

// A guest asks a show for a seat. The reply comes back as a command of the guest's key.
func ExampleCommand_Ask() {
	nextSeat := typed.Command[struct{}, int]{Service: "shows", Name: "next-seat"}
	shows := typed.Service("shows", nextSeat.By(typed.Update(func(_ *ringcore.Tx, taken *int, _ struct{}) (int, error) {
		*taken++
		return *taken, nil
	})))

	book := typed.Command[string, struct{}]{Service: "guests", Name: "book"}
	booked := typed.Command[typed.Answer[int], struct{}]{Service: "guests", Name: "booked", Internal: true}
	get := typed.Query[struct{}, string]{Service: "guests", Name: "get"}
	guests := typed.Service("guests",
		book.By(func(tx *ringcore.Tx, show string) (struct{}, error) {
			return struct{}{}, nextSeat.Ask(tx, show, struct{}{}, booked, show)
		}),
		booked.By(typed.Update(func(_ *ringcore.Tx, ticket *string, answer typed.Answer[int]) (struct{}, error) {
			*ticket = "no seat"
			if seat, err := answer.Result(); err == nil {
				*ticket = fmt.Sprintf("%s, seat %d", answer.Tag, seat)
			}
			return struct{}{}, nil
		})),
		get.By(typed.Read(getState[string])),
	)
	node, stop := startNode(shows, guests)
	defer stop()
	ctx := context.Background()

	_, err := book.Do(ctx, node, "ann", "friday")
	exitOn(err)
	fmt.Println(awaitState(ctx, node, get, "ann"))
	// Output: friday, seat 1 <nil>
}

// A task calls another system. Its result goes to the command Then, and its final failure to Else.
func ExampleTask() {
	buy := typed.Command[int, struct{}]{Service: "orders", Name: "buy"}
	paid := typed.Command[string, struct{}]{Service: "orders", Name: "paid", Internal: true}
	declined := typed.Command[typed.Failure, struct{}]{Service: "orders", Name: "declined", Internal: true}
	get := typed.Query[struct{}, string]{Service: "orders", Name: "get"}
	charge := typed.Task[int, string]{
		Service: "orders", Name: "charge", Then: paid, Else: declined,
		Timeout: 30 * time.Second, Retry: typed.Retry{Tries: 3},
	}
	orders := typed.Service("orders",
		buy.By(func(tx *ringcore.Tx, cents int) (struct{}, error) { return struct{}{}, charge.Start(tx, cents) }),
		charge.By(func(_ context.Context, _ typed.Run, cents int) (string, error) {
			if cents > 1000 {
				return "", typed.Permanent(errors.New("over the limit")) // is not retried
			}
			return fmt.Sprint("paid ", cents), nil
		}),
		paid.By(typed.Update(setState[string])),
		declined.By(typed.Update(func(_ *ringcore.Tx, state *string, f typed.Failure) (struct{}, error) {
			*state = "declined: " + f.Error
			return struct{}{}, nil
		})),
		get.By(typed.Read(getState[string])),
	)
	node, stop := startNode(orders)
	defer stop()
	ctx := context.Background()

	for i, cents := range []int{900, 5000} {
		key := fmt.Sprint("order-", i)
		_, err := buy.Do(ctx, node, key, cents)
		exitOn(err)
		fmt.Println(awaitState(ctx, node, get, key))
	}
	// Output:
	// paid 900 <nil>
	// declined: over the limit <nil>
}

// A later command of the same key cancels a task by its name.
func ExampleTask_Named() {
	begin := typed.Command[struct{}, struct{}]{Service: "videos", Name: "begin"}
	abort := typed.Command[struct{}, struct{}]{Service: "videos", Name: "abort"}
	failed := typed.Command[typed.Failure, struct{}]{Service: "videos", Name: "failed", Internal: true}
	get := typed.Query[struct{}, typed.Failure]{Service: "videos", Name: "get"}
	render := typed.Task[struct{}, struct{}]{Service: "videos", Name: "render", Else: failed}
	videos := typed.Service("videos",
		begin.By(func(tx *ringcore.Tx, _ struct{}) (struct{}, error) {
			return struct{}{}, render.Named("preview").Start(tx, struct{}{})
		}),
		abort.By(func(tx *ringcore.Tx, _ struct{}) (struct{}, error) {
			tx.Cancel("preview")
			return struct{}{}, nil
		}),
		render.By(func(ctx context.Context, _ typed.Run, _ struct{}) (struct{}, error) {
			<-ctx.Done()
			return struct{}{}, ctx.Err()
		}),
		failed.By(typed.Update(setState[typed.Failure])), get.By(typed.Read(getState[typed.Failure])),
	)
	node, stop := startNode(videos)
	defer stop()
	ctx := context.Background()

	_, err := begin.Do(ctx, node, "intro", struct{}{})
	exitOn(err)
	_, err = abort.Do(ctx, node, "intro", struct{}{})
	exitOn(err)
	failure, err := awaitState(ctx, node, get, "intro")
	fmt.Println("canceled:", failure.Canceled, err)
	// Output: canceled: true <nil>
}

// A running task reports its progress to its key, where a query can read it.
func ExampleCommand_FromTask() {
	begin := typed.Command[struct{}, struct{}]{Service: "videos", Name: "begin"}
	progress := typed.Command[string, struct{}]{Service: "videos", Name: "progress", Internal: true}
	get := typed.Query[struct{}, string]{Service: "videos", Name: "get"}
	render := typed.Task[struct{}, struct{}]{Service: "videos", Name: "render"}
	videos := typed.Service("videos",
		begin.By(func(tx *ringcore.Tx, _ struct{}) (struct{}, error) { return struct{}{}, render.Start(tx, struct{}{}) }),
		render.By(func(ctx context.Context, _ typed.Run, _ struct{}) (struct{}, error) {
			return progress.FromTask(ctx, "40 frames done")
		}),
		progress.By(typed.Update(setState[string])), get.By(typed.Read(getState[string])),
	)
	node, stop := startNode(videos)
	defer stop()
	ctx := context.Background()

	_, err := begin.Do(ctx, node, "intro", struct{}{})
	exitOn(err)
	fmt.Println(awaitState(ctx, node, get, "intro"))
	// Output: 40 frames done <nil>
}

// The other system answers the first request with "too many requests", and says when to come back.
func ExampleRetryAfter() {
	order := typed.Command[string, struct{}]{Service: "post", Name: "order"}
	sent := typed.Command[string, struct{}]{Service: "post", Name: "sent", Internal: true}
	get := typed.Query[struct{}, string]{Service: "post", Name: "get"}
	send := typed.Task[string, string]{Service: "post", Name: "send", Then: sent, Retry: typed.Retry{Tries: 1}}
	var requests atomic.Int32
	post := typed.Service("post",
		order.By(func(tx *ringcore.Tx, item string) (struct{}, error) { return struct{}{}, send.Start(tx, item) }),
		send.By(func(_ context.Context, _ typed.Run, item string) (string, error) {
			if requests.Add(1) == 1 {
				return "", typed.RetryAfter(errors.New("too many requests"), time.Millisecond) // does not count as a try
			}
			return "sent " + item, nil
		}),
		sent.By(typed.Update(setState[string])), get.By(typed.Read(getState[string])),
	)
	node, stop := startNode(post)
	defer stop()
	ctx := context.Background()

	_, err := order.Do(ctx, node, "ann", "a postcard")
	exitOn(err)
	fmt.Println(awaitState(ctx, node, get, "ann"))
	// Output: sent a postcard <nil>
}

// One command takes a task's result or its error, and the tag says which task has ended.
func ExampleTask_Ask() {
	check := typed.Command[string, struct{}]{Service: "links", Name: "check"}
	fetch := typed.Task[string, int]{Service: "links", Name: "fetch"}
	fetched := typed.Command[typed.Answer[int], struct{}]{Service: "links", Name: "fetched", Internal: true}
	get := typed.Query[struct{}, string]{Service: "links", Name: "get"}
	node, stop := startNode(typed.Service("links",
		check.By(func(tx *ringcore.Tx, path string) (struct{}, error) {
			return struct{}{}, fetch.Ask(tx, path, fetched, path)
		}),
		fetch.By(func(context.Context, typed.Run, string) (int, error) { return 200, nil }),
		fetched.By(typed.Update(func(_ *ringcore.Tx, state *string, answer typed.Answer[int]) (struct{}, error) {
			status, err := answer.Result()
			*state = fmt.Sprintf("%s: status %d, failed: %t", answer.Tag, status, err != nil)
			return struct{}{}, nil
		})),
		get.By(typed.Read(getState[string])),
	))
	defer stop()
	ctx := context.Background()

	_, err := check.Do(ctx, node, "shop", "/about")
	exitOn(err)
	fmt.Println(awaitState(ctx, node, get, "shop"))
	// Output: /about: status 200, failed: false <nil>
}

// Tasks for the same invoice get the same idempotency key, so the payment provider can recognize a repeat.
func ExampleTask_WithID() {
	bill := typed.Command[string, struct{}]{Service: "customers", Name: "bill"}
	charge := typed.Task[string, struct{}]{Service: "customers", Name: "charge"}
	ids := make(chan string, 3)
	node, stop := startNode(typed.Service("customers",
		bill.By(func(tx *ringcore.Tx, invoice string) (struct{}, error) {
			return struct{}{}, charge.WithID(invoice).Start(tx, invoice)
		}),
		charge.By(func(_ context.Context, run typed.Run, _ string) (struct{}, error) {
			ids <- run.ID
			return struct{}{}, nil
		}),
	))
	defer stop()

	seen := make(map[string]bool)
	for _, invoice := range []string{"may", "june", "may"} {
		_, err := bill.Do(context.Background(), node, "ann", invoice)
		exitOn(err)
		id := <-ids
		fmt.Println(invoice, "is a repeat:", seen[id])
		seen[id] = true
	}
	// Output:
	// may is a repeat: false
	// june is a repeat: false
	// may is a repeat: true
}
