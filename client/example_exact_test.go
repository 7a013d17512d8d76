package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/ringcore/ringcore/client"
)

// dial starts a node for an example, and returns a client of it.
func dial() (c *client.Client, stop func()) {
	addr, stopNode := serve()
	c, err := client.Open(context.Background(), client.Config{Addrs: []string{addr}})
	if err != nil {
		log.Fatal(err)
	}
	return c, func() { c.Close(); stopNode() }
}

func ExampleClient_Increment() {
	c, stop := dial()
	defer stop()
	ctx := context.Background()

	window := client.WriteOptions{Expires: time.Now().Add(time.Hour)} // set by the first increment
	fmt.Println(c.Increment(ctx, "requests", []byte("10.0.0.7"), 1, window))
	fmt.Println(c.Increment(ctx, "requests", []byte("10.0.0.7"), 5, window))
	// Output:
	// 1 <nil>
	// 6 <nil>
}

// A seat and its ticket are written together, and only if the seat is free.
func ExampleClient_Transact() {
	c, stop := dial()
	defer stop()

	book := func(seat, ticket []byte) error {
		return c.Transact(context.Background(), func(tx *client.Tx) error {
			if holder, err := tx.Get("seats", seat); err == nil {
				return fmt.Errorf("seat %s is taken by %s", seat, holder)
			}
			tx.Put("seats", seat, ticket)
			tx.Put("tickets", ticket, seat)
			return nil
		})
	}
	fmt.Println(book([]byte("12A"), []byte("ticket-1")))
	fmt.Println(book([]byte("12A"), []byte("ticket-2")))
	// Output:
	// <nil>
	// seat 12A is taken by ticket-1
}

func ExampleClient_Lock() {
	c, stop := dial()
	defer stop()
	ctx, job := context.Background(), []byte("nightly-report")

	first, err := c.Lock(ctx, "locks", job, time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	_, err = c.TryLock(ctx, "locks", job, time.Minute)
	fmt.Println("held:", errors.Is(err, client.ErrUnmet))
	fmt.Println(first.Refresh(ctx), first.Unlock(ctx))

	second, err := c.Lock(ctx, "locks", job, time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	defer second.Unlock(ctx)
	fmt.Println("fence has risen:", second.Fence() > first.Fence())
	// Output:
	// held: true
	// <nil> <nil>
	// fence has risen: true
}
