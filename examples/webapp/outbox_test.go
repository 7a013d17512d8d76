//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
)

func TestOutbox(t *testing.T) {
	t.Parallel()
	db := startPostgres(t)
	c := ringcoretest.Start(t, 3, ringcore.Config{Services: services(database{db.pool}), Partitions: 8, WithoutKV: true})
	instance := func(i int) *app { return &app{db: db.pool, node: c.Node(i), log: slog.New(slog.DiscardHandler)} }
	a := instance(0)
	lamp := Order{Item: "lamp"}

	t.Run("a run that is gone is not started again", func(t *testing.T) {
		ctx := t.Context()
		must(t, a.placeOrder(ctx, "old", lamp))
		must(t, fulfil.Start(ctx, a.node, "old", lamp)) // by a relay that then crashes
		must(t, approve.Send(ctx, a.node, "old", "ann"))
		_, err := fulfil.Result(ctx, a.node, "old")
		must(t, err)
		must(t, fulfil.Free(ctx, a.node, "old")) // as when Keep is over
		if err := instance(1).relayNext(ctx); !errors.Is(err, pgx.ErrNoRows) {
			t.Errorf("the relay has found the order again: %v", err)
		}
	})

	t.Run("three relays start each order once, and pass one that cannot start", func(t *testing.T) {
		db := testDatabase{t: t, pool: db.pool}
		var relays sync.WaitGroup
		defer relays.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		must(t, a.placeOrder(ctx, "taken", lamp))
		must(t, fulfil.Start(ctx, a.node, "taken", lamp))
		db.awaitRows(0, "outbox")
		db.exec(`INSERT INTO outbox VALUES ('taken', '{"item":"desk"}', '{}')`)
		for i := range 30 {
			must(t, a.placeOrder(ctx, fmt.Sprint("new-", i), lamp))
			must(t, approve.Send(ctx, a.node, fmt.Sprint("new-", i), "ann"))
		}
		for i := range 3 {
			relays.Go(func() { instance(i).relay(ctx) })
		}
		db.awaitRows(30, "orders WHERE id LIKE 'new-%' AND state = 'shipped'")
		db.awaitRows(30, "shipments WHERE order_id LIKE 'new-%'")
		db.awaitRows(1, "outbox WHERE due > now()")
	})
}
