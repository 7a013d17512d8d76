package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has the listings at their awkward moments.

// slowSystem takes five seconds for each copy, and refuses the table "locked" for now.
type slowSystem struct {
	mu     sync.Mutex
	copied []string
	opened bool // it copies "locked" too
}

func (s *slowSystem) rows(ctx context.Context, _ typed.Run, table string) (int, error) {
	s.mu.Lock()
	locked := table == "locked" && !s.opened
	s.mu.Unlock()
	if locked {
		return 0, typed.RetryAfter(errors.New("the table is locked"), 10*time.Minute)
	}
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-time.After(5 * time.Second):
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copied = append(s.copied, table)
	return len(table), nil
}

func (s *slowSystem) open() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opened = true
}

func (s *slowSystem) want(t *testing.T, tables string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := strings.Join(s.copied, " "); got != tables {
		t.Errorf("copied %q, want %q", got, tables)
	}
}

func wantState[A, R any](t *testing.T, on typed.Caller, f workflow.Workflow[A, R], key string, want workflow.State) workflow.Status {
	t.Helper()
	status, err := f.Status().Do(t.Context(), on, key, none{})
	if status.State != want {
		t.Fatalf("%s is %s, %v; want %s", key, status.State, err, want)
	}
	return status
}

// The sample, which has options of its own, runs again like any other task.
func TestListingsOutlastAPowerCutDuringTheirTasks(t *testing.T) {
	system := new(slowSystem)
	simulate(t, system.rows, func(t *testing.T, c *ringcoretest.Cluster, _ typed.Caller) {
		c.Settle()
		ctx, on := t.Context(), typed.Client(c.Client(client.Config{}))
		_, jobErr := request.Do(ctx, on, "acme", "j")
		must(t, errors.Join(jobErr, copyAll.Start(ctx, on, "all", []string{"a", "bb"}), onboard.Start(ctx, on, "new", "c"),
			approved.Send(ctx, on, "move", none{}), migrate.Start(ctx, on, "move", "ddd"), refresh.Start(ctx, on, "fresh", "e"),
			backUp.Start(ctx, on, "nightly", []string{"f"}), poll.Start(ctx, on, "poll", "g")))
		time.Sleep(time.Second)
		node := c.Node(0)
		c.Kill(node)
		c.Restart(node)
		c.Settle()
		time.Sleep(time.Minute)

		rows, err := copyAll.Result(ctx, on, "all")
		wantRows(t, rows, err, 3)
		wantState(t, on, onboard, "new", workflow.Completed)
		wantState(t, on, refresh, "fresh", workflow.Completed)
		wantState(t, on, backUp, "nightly", workflow.Completed)
		wantState(t, on, poll, "poll", workflow.Running)
		if steps := wantState(t, on, migrate, "move", workflow.Completed).Steps; steps[3].Name != copyRows.Name || steps[3].Error != "" {
			t.Errorf("the sample's step is %+v", steps[3])
		}
		tenant, err := request.Do(ctx, on, "acme", "j")
		wantRows(t, tenant.Rows, err, 1)
		must(t, poll.Cancel(ctx, on, "poll"))
	})
}

func TestTimeoutEndsItsOwnRunAndNotTheNext(t *testing.T) {
	simulate(t, new(slowSystem).rows, func(t *testing.T, c *ringcoretest.Cluster, on typed.Caller) {
		ctx := t.Context()
		must(t, copyInTime.Start(ctx, on, "acme", "orders"))
		c.Skip(50 * time.Minute)
		must(t, copyInTime.Start(ctx, on, "acme", "locked"))
		c.Skip(50 * time.Minute)
		wantState(t, on, copyInTime, "acme", workflow.Running)
		c.Skip(11 * time.Minute)
		if _, err := copyInTime.Result(ctx, on, "acme"); !errors.Is(err, workflow.ErrTimeout) {
			t.Errorf("the run ends with %v", err)
		}
	}, "has timed out at step 1 (task copy-rows)")
}

func TestSignalWithStartMeetsARunThatIsEndingOrHasEnded(t *testing.T) {
	system := new(slowSystem)
	simulate(t, system.rows, func(t *testing.T, _ *ringcoretest.Cluster, on typed.Caller) {
		ctx := t.Context()
		for _, table := range []string{"orders", "users"} { // the second comes after the run has read its signal
			err := workflow.SendOrStart(ctx, on, "acme", changed, table, catchUp, none{})
			must(t, err)
		}
		_, err := catchUp.Result(ctx, on, "acme")
		must(t, err)
		for range 2 {
			const requestID, table = "request-7", "items"
			command, request := workflow.SendOrStartCommand(changed, table, catchUp, none{})
			_, err := command.Once(requestID).Do(ctx, on, "acme", request)
			must(t, err)
		}
		_, err = catchUp.Result(ctx, on, "acme")
		must(t, err)
		system.want(t, "orders users items")
	})
}

func TestAbandonedChildOutlastsItsParentsCancel(t *testing.T) {
	simulate(t, new(slowSystem).rows, func(t *testing.T, _ *ringcoretest.Cluster, on typed.Caller) {
		must(t, handOff.Start(t.Context(), on, "acme", "orders"))
		must(t, handOff.Cancel(t.Context(), on, "acme")) // while the start is on its way
		time.Sleep(time.Second)
		wantState(t, on, handOff, "acme", workflow.Canceled)
		rows, err := copyTable.Result(t.Context(), on, "acme/orders")
		wantRows(t, rows, err, 6)
	})
}

func TestChildIsKeptThroughARestart(t *testing.T) {
	system := new(slowSystem)
	simulate(t, system.rows, func(t *testing.T, c *ringcoretest.Cluster, on typed.Caller) {
		const restartAt = 250 // rounds of two steps
		must(t, supervise.Start(t.Context(), on, "acme", "locked"))
		c.Skip((restartAt + 5) * time.Minute)
		if steps := wantState(t, on, supervise, "acme", workflow.Running).Steps; len(steps) > 50 {
			t.Fatalf("the parent has %d steps", len(steps))
		}
		system.open()
		c.Skip(15 * time.Minute)
		rows, err := supervise.Result(t.Context(), on, "acme")
		wantRows(t, rows, err, 6)
		system.want(t, "locked")
	})
}

func TestSecretIsStoredOnlyEncrypted(t *testing.T) {
	simulate(t, nameLength, func(t *testing.T, _ *ringcoretest.Cluster, on typed.Caller) {
		for range 2 { // the repeat has another nonce
			must(t, rotate.Start(t.Context(), on, "acme", "hunter2"))
		}
		if got, err := rotate.Result(t.Context(), on, "acme"); got != "hunter2+" {
			t.Errorf("the result is %q, %v", got, err)
		}
		for _, name := range []string{"workflow.status", "workflow.arguments"} {
			stored, err := typed.Query[none, json.RawMessage]{Service: "sync", Name: name}.Do(t.Context(), on, "acme", none{})
			if err != nil || strings.Contains(string(stored), "hunter2") {
				t.Errorf("%s shows %s, %v", name, stored, err)
			}
		}
	})
}
