package ringcoretest_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var checkout = workflow.Workflow[int, none]{Service: "orders", Name: "checkout"}

// crashCheckout tests a workflow that sleeps, and then books the amounts that it has computed.
func crashCheckout(t *testing.T, amounts func() []int) {
	t.Helper()
	orders := workflow.Service("orders", checkout.By(func(w *workflow.Run, _ int) (none, error) {
		if _, err := w.After(time.Second).Wait(); err != nil {
			return none{}, err
		}
		for _, cents := range amounts() {
			if _, err := workflow.Call(w, book, "sales", cents).Wait(); err != nil {
				return none{}, err
			}
		}
		return none{}, nil
	}))
	cfg := ringcore.Config{Partitions: 8, Services: []ringcore.Service{orders, new(shop).service()}}
	ringcoretest.CrashAtEachStep(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		c.Limit(time.Minute)
		caller := typed.Client(c.Client(client.Config{}))
		if err := checkout.Start(t.Context(), caller, "o1", 0); err != nil {
			t.Fatal(err)
		}
		if _, err := checkout.Result(t.Context(), caller, "o1"); err != nil {
			t.Fatal(err)
		}
		if sum, err := sales.Do(t.Context(), caller, "sales", none{}); sum != 500 {
			t.Errorf("sales of %d, %v", sum, err)
		}
	})
}

func TestCrashAtEachStepPassesASoundWorkflow(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	crashCheckout(t, func() []int { return []int{500} })
}

func TestCrashAtEachStepFindsTimeNowInAWorkflow(t *testing.T) {
	amounts := func() []int { return []int{time.Now().Nanosecond()} }
	wantFailure(t, func() { crashCheckout(t, amounts) }, "checkout is held", "step 2", "book", "time.Now")
}

func TestCrashAtEachStepFindsAMapsOrderInAWorkflow(t *testing.T) {
	prices := map[string]int{"a": 10, "b": 40, "c": 50, "d": 70, "e": 130, "f": 200}
	amounts := func() []int { return slices.Collect(maps.Values(prices)) }
	wantFailure(t, func() { crashCheckout(t, amounts) }, "checkout is held", "step 2", "book", "order of a map")
}

func TestCrashAtEachStepFindsAVariableInAWorkflow(t *testing.T) {
	amounts := func() []int { return []int{int(salesInMemory.Add(500))} }
	wantFailure(t, func() { crashCheckout(t, amounts) }, "checkout is held", "step 2", "book", "a variable")
}

// crashFlow tests a workflow that ends within three days.
func crashFlow(t *testing.T, fn func(w *workflow.Run) error, parts ...workflow.Part) {
	t.Helper()
	kept := checkout
	kept.Keep = 7 * day
	parts = append(parts, kept.By(func(w *workflow.Run, _ int) (none, error) { return none{}, fn(w) }))
	orders := workflow.Service("orders", parts...)
	cfg := ringcore.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{orders}}
	ringcoretest.CrashAtEachStep(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		caller := typed.Client(c.Client(client.Config{}))
		ringcoretest.Eventually(t, "the run starts", func() error { return checkout.Start(t.Context(), caller, "o1", 0) })
		c.Skip(3 * day)
		if _, err := checkout.Result(t.Context(), caller, "o1"); err != nil {
			t.Fatal(err)
		}
	})
}

func TestCrashAtEachStepFindsADeadlineByTimeNow(t *testing.T) {
	fn := func(w *workflow.Run) error {
		due := w.Now().Add(2 * day)
		if time.Now().Before(due) {
			return w.After(2 * day).Err()
		}
		return nil
	}
	wantFailure(t, func() { crashFlow(t, fn) }, "checkout", "step 2 (timer)", "time.Now")
}

// addNames is a step that appends to the key's state.
func addNames(w *workflow.Run, names func() []string) error {
	_, err := workflow.Update(w, "add", func(all *[]string) (none, error) {
		*all = append(*all, names()...)
		return none{}, nil
	})
	return err
}

func unorderedNames() []string {
	return slices.Collect(maps.Keys(map[string]int{"a": 1, "b": 2, "c": 3, "d": 4}))
}

func TestCrashAtEachStepFindsAMapsOrderThatFeedsUpdate(t *testing.T) {
	fn := func(w *workflow.Run) error {
		for _, name := range unorderedNames() {
			_ = addNames(w, func() []string { return []string{name} })
		}
		return nil
	}
	wantFailure(t, func() { crashFlow(t, fn) }, "checkout is held", "(local add)", "order of a map")
}

func TestCrashAtEachStepAllowsAMapsOrderInsideUpdate(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	crashFlow(t, func(w *workflow.Run) error { return addNames(w, unorderedNames) })
}

func TestCrashAtEachStepFindsAnUndoThatRunsOutOfTries(t *testing.T) {
	refund := typed.Task[none, none]{Service: "orders", Name: "refund", Retry: typed.Retry{Tries: 1}}
	fails := func(context.Context, typed.Run, none) (none, error) { return none{}, errors.New("no such payment") }
	fn := func(w *workflow.Run) error {
		w.Undo(func() error { return workflow.Do(w, refund, none{}).Err() })
		return errors.New("sold out")
	}
	wantFailure(t, func() { crashFlow(t, fn, refund.By(fails)) }, "checkout is held", "no such payment")
}
