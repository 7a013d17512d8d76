package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// nameLength is a system in which a table has a row for each letter of its name.
func nameLength(_ context.Context, _ typed.Run, table string) (int, error) { return len(table), nil }

func simulate(t *testing.T, rows copier, story func(*testing.T, *ringcoretest.Cluster, typed.Caller), wantWarnings ...string) {
	t.Helper()
	cfg := ringcore.Config{Services: services(rows), Partitions: 8, WithoutKV: true}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		story(t, c, c.Node(0))
		if warnings := c.Warnings(); !slices.EqualFunc(warnings, wantWarnings, strings.Contains) {
			t.Errorf("the status warns: %q, want %q", warnings, wantWarnings)
		}
	})
}

func TestWorkflowReturnsWhatItsTaskHasCopied(t *testing.T) {
	simulate(t, nameLength, func(t *testing.T, _ *ringcoretest.Cluster, on typed.Caller) {
		ctx := t.Context()
		begun, err := copyTable.Begin(ctx, on, "copy-17", "orders")
		must(t, err)
		rows, err := copyTable.Only(begun.Execution).Result(ctx, on, "copy-17")
		wantRows(t, rows, err, 6)
	})
}

func TestChildrenRunInParallel(t *testing.T) {
	const virtualCopy = 10 * time.Second
	slow := func(ctx context.Context, run typed.Run, table string) (int, error) {
		time.Sleep(virtualCopy)
		return nameLength(ctx, run, table)
	}
	simulate(t, slow, func(t *testing.T, _ *ringcoretest.Cluster, on typed.Caller) {
		began := time.Now()
		must(t, copyAll.Start(t.Context(), on, "all", []string{"orders", "users"}))
		rows, err := copyAll.Result(t.Context(), on, "all")
		wantRows(t, rows, err, 11)
		if took := time.Since(began); took >= 2*virtualCopy {
			t.Errorf("two copies took %v", took)
		}
	})
}

func TestMigrationNeedsAnApprovalInTime(t *testing.T) {
	simulate(t, nameLength, func(t *testing.T, c *ringcoretest.Cluster, on typed.Caller) {
		must(t, migrate.Start(t.Context(), on, "wanted", "orders"))
		must(t, migrate.Start(t.Context(), on, "forgotten", "users"))
		must(t, approved.Send(t.Context(), on, "wanted", none{}))
		rows, err := migrate.Result(t.Context(), on, "wanted")
		wantRows(t, rows, err, 6)
		c.Skip(49 * time.Hour)
		if _, err := migrate.Result(t.Context(), on, "forgotten"); !errors.Is(err, errNotApproved) {
			t.Errorf("without an approval, the run ends with %v", err)
		}
	})
}

func TestRunIsFoundByItsLabelAndShowsItsPhase(t *testing.T) {
	simulate(t, nameLength, func(t *testing.T, _ *ringcoretest.Cluster, on typed.Caller) {
		ctx := t.Context()
		must(t, onboard.Start(ctx, on, "acme", "orders"))
		must(t, onboard.Start(ctx, on, "other", "users"))
		_, err := onboard.Result(ctx, on, "acme")
		must(t, err)
		p, err := progress.Do(ctx, on, "acme", none{})
		must(t, err)
		runs, err := workflow.Find("sync").All(ctx, on, workflow.Search{Labels: map[string]string{"table": "orders"}})
		must(t, err)
		if p.Phase != "ready" || len(runs) != 1 || runs[0].Key != "acme" {
			t.Errorf("the run is %q, and the search finds %v", p.Phase, runs)
		}
	})
}

func TestJobStoresItsResult(t *testing.T) {
	simulate(t, nameLength, func(t *testing.T, c *ringcoretest.Cluster, on typed.Caller) {
		_, err := request.Do(t.Context(), on, "acme", "orders")
		must(t, err)
		c.Skip(time.Minute)
		tenant, err := request.Do(t.Context(), on, "acme", "users")
		wantRows(t, tenant.Rows, err, 6)
	})
}

func wantRows(t *testing.T, rows int, err error, want int) {
	t.Helper()
	must(t, err)
	if rows != want {
		t.Errorf("got %d rows, want %d", rows, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
