package main

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"

	"github.com/ringcore/ringcore/typed"
)

// PostgreSQL and Ringcore share no transaction. So an order is committed together with a row in the table outbox, and a relay
// starts a run for each row. After a crash the relay may repeat a start, which does nothing while the key has its run.

const (
	pollEvery    = 250 * time.Millisecond
	relayTimeout = 30 * time.Second // for one row
	startTimeout = 5 * time.Second
)

// placeOrder commits an order and the start of its run, or neither.
func (a *app) placeOrder(ctx context.Context, id string, order Order) error {
	trace := propagation.MapCarrier{}
	otel.GetTextMapPropagator().Inject(ctx, trace)
	return pgx.BeginFunc(ctx, a.db, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `INSERT INTO orders (id, item) VALUES ($1, $2)`, id, order.Item); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `INSERT INTO outbox (key, args, trace) VALUES ($1, $2, $3)`, id, order, trace)
		return err
	})
}

// relay starts the runs in the outbox until ctx ends. Every instance of the shop runs one.
func (a *app) relay(ctx context.Context) {
	for ctx.Err() == nil {
		err := a.relayNext(context.WithoutCancel(ctx)) // a stop lets the row finish
		if err == nil {
			continue
		}
		if !errors.Is(err, pgx.ErrNoRows) {
			a.log.Warn("outbox not relayed", "err", err)
		}
		select {
		case <-time.After(pollEvery):
		case <-ctx.Done():
		}
	}
}

// relayNext handles one row. It returns pgx.ErrNoRows if none is due.
func (a *app) relayNext(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	return pgx.BeginFunc(ctx, a.db, func(tx pgx.Tx) error {
		var key string
		var order Order
		var trace propagation.MapCarrier
		row := tx.QueryRow(ctx, `SELECT key, args, trace FROM outbox WHERE due <= now() ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED`)
		if err := row.Scan(&key, &order, &trace); err != nil {
			return err
		}
		traced, cancel := context.WithTimeout(otel.GetTextMapPropagator().Extract(ctx, trace), startTimeout)
		defer cancel()
		if err := fulfil.Start(traced, a.node, key, order); err != nil {
			a.log.Warn("run not started", "order", key, "err", err)
			_, err = tx.Exec(ctx, `UPDATE outbox SET due = now() + interval '10 seconds' WHERE key = $1`, key)
			return err
		}
		_, err := tx.Exec(ctx, `DELETE FROM outbox WHERE key = $1`, key)
		return err
	})
}

// ClearOutbox is the first step of a run. An ended run frees its key after Workflow.Keep, so a row that a crashed relay has left
// behind would start the order again. This step waits for a relay that has locked the row, and no relay finds the row afterwards.
func (db database) ClearOutbox(ctx context.Context, run typed.Run, _ none) (none, error) {
	_, err := db.Exec(ctx, `DELETE FROM outbox WHERE key = $1`, run.Key)
	return none{}, err
}
