package main

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel"

	"github.com/ringcore/ringcore/typed"
)

const schema = `
SELECT pg_advisory_xact_lock(1); -- several instances may start at once
CREATE TABLE IF NOT EXISTS sessions  (hash bytea PRIMARY KEY, name text NOT NULL, expires timestamptz NOT NULL);
CREATE TABLE IF NOT EXISTS orders    (id text PRIMARY KEY, item text NOT NULL, state text NOT NULL DEFAULT 'placed');
CREATE TABLE IF NOT EXISTS shipments (id text PRIMARY KEY, order_id text NOT NULL REFERENCES orders, item text NOT NULL);
CREATE TABLE IF NOT EXISTS outbox    (key text PRIMARY KEY, args jsonb NOT NULL, trace jsonb NOT NULL, due timestamptz NOT NULL DEFAULT now());
CREATE INDEX IF NOT EXISTS outbox_due ON outbox (due);`

func openDatabase(ctx context.Context, url string) (*pgxpool.Pool, error) {
	db, err := pgxpool.New(ctx, url)
	if err != nil {
		return nil, fmt.Errorf("read DATABASE_URL: %w", err)
	}
	if _, err := db.Exec(ctx, schema); err != nil {
		db.Close()
		return nil, fmt.Errorf("create the tables in the database at DATABASE_URL: %w", err)
	}
	return db, nil
}

// database implements tasks.
type database struct{ *pgxpool.Pool }

// Ship may be tried several times. run.ID is the same in each try, so there is one shipment.
func (db database) Ship(ctx context.Context, run typed.Run, order Order) (none, error) {
	ctx, span := otel.Tracer("webapp").Start(ctx, "book shipment") // joins the trace of the run
	defer span.End()
	_, err := db.Exec(ctx, `
		WITH booked AS (INSERT INTO shipments VALUES ($1, $2, $3) ON CONFLICT DO NOTHING)
		UPDATE orders SET state = 'shipped' WHERE id = $2`, run.ID, run.Key, order.Item)
	return none{}, err
}
