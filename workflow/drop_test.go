package workflow_test

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func (s story) calls(q admin.DeferredQuery) admin.DeferredView {
	s.t.Helper()
	view, err := s.Node(0).Admin().(admin.ServiceOperator).DeferredCalls(s.t.Context(), "flows", q)
	must(s.t, err)
	return view
}

func (s story) withdraw(which admin.WithdrawRequest, drop bool) error {
	_, err := s.Node(0).Admin().(admin.ServiceBrake).Withdraw(s.t.Context(), "flows", which, drop)
	return err
}

func (s story) wantStatusToSay(texts ...string) {
	s.t.Helper()
	time.Sleep(30 * time.Second) // for a count
	status, err := s.Node(0).Admin().Status(s.t.Context())
	must(s.t, err)
	for _, text := range texts {
		if all := strings.Join(status.Warnings, "\n"); !strings.Contains(all, text) {
			s.t.Errorf("%q lacks %q", all, text)
		}
	}
}

// failLong has the tasks of a run fail for a while. They then have minutes until their next try.
func (s story) failLong(key string) {
	s.t.Helper()
	s.Skip(20 * time.Minute)
	_, err := typed.Command[none, none]{Service: "flows", Name: "workflow.wake"}.Do(s.t.Context(), s.Node(0), key, none{})
	must(s.t, err)
	time.Sleep(time.Second)
}

func failsIfOdd(_ context.Context, _ typed.Run, n int) (int, error) {
	if n%2 == 1 {
		return 0, fmt.Errorf("no address %d", n)
	}
	return 1, nil
}

func TestFailingItemIsListedAndDropped(t *testing.T) {
	tell(t, 1, insists, func(t *testing.T, s story) {
		s.start("batch", 6)
		s.failLong("batch")
		s.wantFailing(true)
		view := s.calls(admin.DeferredQuery{Retrying: true, Limit: 2})
		if view.Total != 3 || len(view.Calls) != 2 || !view.Complete {
			t.Fatalf("got %+v", view)
		}
		item := view.Calls[0]
		if item.Key != "batch" || item.Method != "insist" || item.Tries < 3 || item.Error != "no address "+string(item.Args) {
			t.Errorf("got %+v", item)
		}
		s.failLong("batch") // its ID outlasts further tries
		byID := admin.WithdrawRequest{IDs: []string{item.ID}}
		must(t, matches(s.withdraw(byID, false), ringcore.ErrConflict))
		must(t, s.withdraw(byID, true))
		must(t, matches(s.withdraw(byID, true), ringcore.ErrNotFound))
		must(t, s.withdraw(admin.WithdrawRequest{All: true, Method: "other"}, true))
		must(t, s.withdraw(admin.WithdrawRequest{All: true, Key: "other"}, true))
		if b := s.awaitState("batch", workflow.Running, "").Steps[0].Batch; b.Failed != 1 || b.Succeeded != 3 {
			t.Errorf("got %+v", b)
		}
		s.Skip(10 * time.Minute)
		s.wantFailing(true)
	}, insist.By(failsIfOdd))
}

func TestDroppingByKeyEndsStepsAndItems(t *testing.T) {
	tell(t, 1, insists, func(t *testing.T, s story) {
		for _, key := range []string{"step", "batch"} {
			s.start(key, 5)
			s.failLong(key)
			must(t, s.withdraw(admin.WithdrawRequest{All: true, Key: key}, true))
			if status := s.awaitState(key, workflow.Failed, ""); !status.Exhausted {
				t.Errorf("got %+v", status)
			}
		}
		time.Sleep(3 * time.Minute) // until the latest failures are forgotten
		s.wantFailing(false)
	}, insist.By(failsIfOdd))
}

func TestDroppingStrandsNoRun(t *testing.T) {
	sleeps := func(w *workflow.Run, n int) (int, error) { return n, w.After(time.Minute).Err() }
	tell(t, 1, sleeps, func(t *testing.T, s story) {
		unpark := func(which admin.UnparkRequest, drop bool) error {
			_, err := s.Node(0).Admin().(admin.ServiceOperator).Unpark(t.Context(), "flows", which, drop)
			return err
		}
		s.start("a", 1)
		timer := []string{s.calls(admin.DeferredQuery{Limit: 1}).Calls[0].ID}
		must(t, s.withdraw(admin.WithdrawRequest{All: true}, true))
		must(t, matches(s.withdraw(admin.WithdrawRequest{IDs: timer}, true), ringcore.ErrConflict))
		must(t, s.withdraw(admin.WithdrawRequest{IDs: timer}, false))
		must(t, matches(unpark(admin.UnparkRequest{IDs: timer}, true), ringcore.ErrConflict))
		must(t, unpark(admin.UnparkRequest{All: true}, true))
		must(t, unpark(admin.UnparkRequest{IDs: timer}, false))
		s.wantResult("a", 1, nil)

		must(t, s.withdraw(admin.WithdrawRequest{All: true}, true))
		s.Skip(61 * time.Minute)
		s.wantResult("a", 0, ringcore.ErrNotFound)
	})
}

func TestOldFailureHidesNoNewOne(t *testing.T) {
	tell(t, 1, insists, func(_ *testing.T, s story) {
		s.start("old", 1)
		s.Skip(time.Hour)
		for i := range 10 {
			s.start(fmt.Sprint("new", i), 3)
		}
		s.Skip(2 * time.Minute)
		s.wantStatusToSay("no address 1", "no address 3")
	}, insist.By(failsIfOdd))
}

func TestTaskBehindManyTimersCountsAsRetrying(t *testing.T) {
	busy := func(_ context.Context, _ typed.Run, minutes int) (int, error) {
		return 0, typed.RetryAfter(errGivenUp, time.Duration(minutes)*time.Minute)
	}
	tell(t, 1, insists, func(_ *testing.T, s story) {
		s.start("timers", 24*60)
		s.start("later", 60)
		s.start("soon", 15)
		s.Skip(11 * time.Minute)
		s.wantStatusToSay("(3)")
	}, insist.By(busy))
}

func TestCallThatAnOpenRunCanDoWithoutIsDropped(t *testing.T) {
	races := func(w *workflow.Run, _ int) (int, error) {
		_, err := w.First(w.After(time.Minute), w.After(2*time.Minute))
		return 1, err
	}
	damage := typed.Command[none, none]{Service: "flows", Name: "damage"}
	tell(t, 1, races, func(t *testing.T, s story) {
		drop := func(ids ...string) error { return s.withdraw(admin.WithdrawRequest{IDs: ids}, true) }
		start := func(key string) (early, late string) {
			s.start(key, 0)
			timers := s.calls(admin.DeferredQuery{Key: key, Limit: 2}).Calls
			return timers[0].ID, timers[1].ID
		}
		early, late := start("race")
		must(t, matches(drop(early, late), ringcore.ErrConflict))
		if err := drop(early); err != nil {
			t.Errorf("one of two rivals: %v", err)
		}
		s.Skip(2 * time.Minute)
		s.wantResult("race", 1, nil)

		early, late = start("damaged")
		_, err := damage.Do(t.Context(), s.Node(0), "damaged", none{})
		must(t, err)
		must(t, drop(early, late))
	}, damage.By(func(tx *ringcore.Tx, _ none) (none, error) {
		tx.Map("workflow.header").Put([]byte("header"), []byte("v2:"))
		return none{}, nil
	}))
}

func TestPendingCallsCostNoMoreWithMoreCompletedRuns(t *testing.T) {
	tell(t, 1, actsByKey, func(t *testing.T, s story) {
		queries := []admin.DeferredQuery{{Limit: 100}, {Key: "step-0", Limit: 1000}, {Key: "few-7", Limit: 1000}, {Retrying: true, Limit: 2000}}
		list := func() {
			for _, q := range queries {
				s.calls(q)
			}
		}
		s.startMany("step", 1)
		s.startMany("few", 800)
		few := testing.AllocsPerRun(1, list)
		s.startMany("many", 2400)
		many := testing.AllocsPerRun(1, list)
		t.Logf("%.0f allocations with 800 completed runs, and %.0f with 3,200", few, many)
		if many > 2*few {
			t.Error("the listings read the timers of completed runs")
		}
		for i, want := range []int{3202, 2, 1, 1} { // an open run also has the timer of Overdue
			if view := s.calls(queries[i]); view.Total != want || len(view.Calls) != min(want, 100) || !view.Complete {
				t.Errorf("%+v lists %d of %d calls, want %d in all", queries[i], len(view.Calls), view.Total, want)
			}
		}
		all := s.calls(admin.DeferredQuery{Limit: 10_000}).Calls
		if !reflect.DeepEqual(s.calls(queries[0]).Calls, all[:100]) {
			t.Error("a short listing is not the beginning of a long one")
		}
		must(t, s.withdraw(admin.WithdrawRequest{IDs: []string{all[3199].ID}}, true))
	}, insist.By(func(context.Context, typed.Run, int) (int, error) {
		return 0, typed.RetryAfter(errGivenUp, 90*time.Minute) // behind all timers of Keep
	}))
}
