package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net/rpc"
	"slices"
	"sync"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/jackc/pgx/v5/pgxpool"
)

// removalBatch is how many ended runs one transaction deletes.
const removalBatch = 100

// copyRun copies the rows that run $1 has in a table to each of the IDs $2.
const copyRun = `insert into dbos.%[1]s select twin.*
	from dbos.%[1]s run, unnest($2::text[]) id, jsonb_populate_record(run, jsonb_build_object('workflow_uuid', id)) twin
	where run.workflow_uuid = $1 on conflict do nothing`

// Runs has the workflows of tools/bench/sustained/internal/services in DBOS.
type Runs struct {
	app  dbos.Context
	pool *pgxpool.Pool

	mu    sync.Mutex
	ended []string      // the next batch to remove
	late  time.Duration // of the last removal
}

// openDBOS serves Runs. Its Store writes the runs that outlast the benchmark.
func openDBOS() (Store, error) {
	pool, err := connectPostgres( // these two scale the memory of autovacuum
		fmt.Sprintf("--maintenance_work_mem=%dB", scaledMiB(64)),
		fmt.Sprintf("--default_statistics_target=%d", 100 / *scale))
	if err != nil {
		return nil, err
	}
	app, err := dbos.NewContext(context.Background(), dbos.Config{AppName: "bench", SystemDBPool: pool, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	dbos.RegisterWorkflow(app, echo)
	dbos.RegisterWorkflow(app, threeSteps)
	if err := dbos.Launch(app); err != nil {
		return nil, err
	}
	r := &Runs{app: app, pool: pool}
	return r.fill, rpc.Register(r)
}

func echo(_ dbos.Context, text string) (string, error) { return text, nil }

func threeSteps(ctx dbos.Context, n int) (_ int, err error) {
	for i := 0; i < 3 && err == nil; i++ {
		n, err = dbos.RunAsStep(ctx, func(context.Context) (int, error) { return n + 1, nil })
	}
	return n, err
}

// fill stores an ended run under each key. To save time, it runs only the first, and copies its rows.
func (r *Runs) fill(values map[string][]byte) error {
	ids := slices.Sorted(maps.Keys(values))
	value := values[ids[0]]
	text := base64.StdEncoding.EncodeToString(value)[:len(value)]
	run, err := dbos.RunWorkflow(r.app, echo, text, dbos.WithWorkflowID(ids[0]))
	if err != nil {
		return err
	}
	if _, err := run.GetResult(); err != nil {
		return err
	}
	for _, table := range []string{"workflow_status", "workflow_input", "workflow_output"} {
		if _, err := r.pool.Exec(r.app, fmt.Sprintf(copyRun, table), ids[0], ids[1:]); err != nil {
			return err
		}
	}
	return nil
}

// Settle is the remote call that finishes the work which fill has left, so that it is not measured.
func (r *Runs) Settle(_ bool, _ *bool) error {
	if _, err := r.pool.Exec(r.app, "vacuum analyze"); err != nil {
		return err
	}
	_, err := r.pool.Exec(r.app, "checkpoint")
	return err
}

// Brief is the remote call for a run of three steps, which is removed later.
func (r *Runs) Brief(id string, steps *int) error {
	run, err := dbos.RunWorkflow(r.app, threeSteps, 0, dbos.WithWorkflowID(id))
	if err != nil {
		return err
	}
	*steps, err = run.GetResult()
	r.removeLater(id)
	return err
}

func (r *Runs) removeLater(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = append(r.ended, id)
	if batch := r.ended; len(batch) == removalBatch {
		r.ended = nil
		time.AfterFunc(*keep, func() { r.remove(batch) })
	}
}

func (r *Runs) remove(ids []string) {
	due := time.Now()
	if err := dbos.DeleteWorkflows(r.app, ids); err != nil {
		log.Fatal(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.late = time.Since(due)
}

// Late is the remote call for how many seconds the removals are behind.
func (r *Runs) Late(_ bool, seconds *float64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	*seconds = r.late.Seconds()
	return nil
}
