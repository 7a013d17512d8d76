package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func book(w *workflow.Run, key string, n int) error { return workflow.Call(w, note, key, n).Err() }

func TestRollbackHoldsARunThatTookAChangedStep(t *testing.T) {
	deposit := workflow.Change{Name: "deposit"}
	old := func(w *workflow.Run, _ int) (int, error) {
		return 0, errors.Join(book(w, "buyer", -1000), number.Next(w).Err(), book(w, "seller", 1000))
	}
	changed := func(w *workflow.Run, _ int) (int, error) {
		if !w.Has(deposit) {
			return old(w, 0)
		}
		return 0, errors.Join(book(w, "buyer", -100), number.Next(w).Err(), book(w, "buyer", -900), book(w, "seller", 1000))
	}
	tell(t, 1, changed, func(_ *testing.T, s story) {
		s.awaitChange(deposit)
		s.start("a", 0)
		s.deploy(s.Nodes(), flow.By(old))
		s.signal("a", 1)
		s.awaitState("a", workflow.Held, `the change "deposit"`)
		s.wantNotes("seller")
		s.deploy(s.Nodes(), flow.By(changed), deposit)
		s.wantResult("a", 0, nil)
		s.wantNotes("buyer", -100, -900)
	}, deposit)
}

func TestStepKeepsItsTargetAndMayChangeItsArguments(t *testing.T) {
	pays := func(bucket, key string, n int) function {
		command := note
		command.Bucket = bucket
		return func(w *workflow.Run, _ int) (int, error) {
			return 0, errors.Join(workflow.Call(w, command, key, n).Err(), number.Next(w).Err(), book(w, key, 1))
		}
	}
	tell(t, 1, pays("", "ann", 1), func(_ *testing.T, s story) {
		s.start("a", 0)
		s.deploy(s.Nodes(), flow.By(pays("", "bob", 1)))
		s.signal("a", 1)
		s.awaitState("a", workflow.Held, `"bob"`)
		s.deploy(s.Nodes(), flow.By(pays("savings", "ann", 1)))
		s.awaitState("a", workflow.Held, `"savings"`)
		s.deploy(s.Nodes(), flow.By(pays("", "ann", 2)))
		s.wantResult("a", 0, nil)
		s.wantNotes("ann", 1, 1)
	})
}

// The order changes at each call, as that of a Go map may. Only the arguments tell the steps apart.
func TestStepsThatChangePlacesAreNotTakenTwice(t *testing.T) {
	var calls atomic.Int64
	fn := func(w *workflow.Run, _ int) (int, error) {
		first := 2 - int(calls.Add(1)%2)
		return 0, errors.Join(book(w, "payees", first), book(w, "payees", 3-first))
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		s.wantWarning("the order of a map")
		if got, _ := notes.Do(t.Context(), s.Node(0), "payees", none{}); len(got) == 2 && got[0] == got[1] {
			t.Errorf("paid %v", got)
		}
	})
}

func TestUndoIsNotReplayedAsAStepForward(t *testing.T) {
	upTo := func(limit int) function {
		return func(w *workflow.Run, n int) (int, error) {
			w.Undo(func() error { return errors.Join(book(w, "a", -n), number.Next(w).Err()) })
			if n > limit {
				return 0, errGivenUp
			}
			return 0, errors.Join(book(w, "a", n), number.Next(w).Err())
		}
	}
	tell(t, 1, upTo(100), func(_ *testing.T, s story) {
		s.start("refused", 500)
		s.start("accepted", 50)
		s.deploy(s.Nodes(), flow.By(upTo(1000)))
		s.signal("refused", 1)
		s.awaitState("refused", workflow.Held, "began to undo")
		s.deploy(s.Nodes(), flow.By(upTo(10)))
		s.signal("accepted", 1)
		s.awaitState("accepted", workflow.Held, "the code fails before that")
		s.wantResult("refused", 0, errGivenUp)
	})
}

func TestTaskKeepsItsIDThroughARestore(t *testing.T) {
	const plain, restarts, hasChild, charges = 0, 1, 2, 3
	charge := typed.Task[none, int]{Service: "flows", Name: "charge"}
	plan := typed.Command[none, none]{Service: "flows", Name: "plan"}
	var keysByID sync.Map
	onCharge := func(_ context.Context, run typed.Run, _ none) (int, error) {
		keysByID.Store(run.ID, run.Key)
		return 0, nil
	}
	onPlan := func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, flow.Command().At(tx, "start", tx.Now().Add(10*time.Minute), charges)
	}
	fn := func(w *workflow.Run, kind int) (int, error) {
		if kind != charges {
			_ = w.After(10 * time.Minute).Err()
		}
		err := errors.Join(book(w, "a", 1), workflow.Do(w, charge, none{}).Err())
		switch kind {
		case restarts:
			return flow.Restart(charges)
		case hasChild:
			return workflow.Child(w, flow, "child", charges).Wait()
		}
		return 0, err
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		finish := func(want string) {
			t.Helper()
			s.Skip(11 * time.Minute)
			ids := map[any]int{}
			for _, key := range keysByID.Range {
				ids[key]++
			}
			if fmt.Sprint(ids) != want {
				t.Fatalf("the keys have %v IDs, want %s", ids, want)
			}
		}
		s.start("plain", plain)
		s.start("restarts", restarts)
		s.start("parent", hasChild)
		_, err := plan.Do(t.Context(), s.Node(0), "planned", none{})
		must(t, err)
		backup := s.Backup()
		finish("map[child:1 parent:1 plain:1 planned:1 restarts:2]")
		s.Restore(backup)
		finish("map[child:1 parent:1 plain:1 planned:1 restarts:2]")
		s.wantResult("parent", 0, nil)

		s.Skip(flow.Keep)
		s.start("parent", hasChild)
		finish("map[child:2 parent:2 plain:1 planned:1 restarts:2]")
	}, charge.By(onCharge), plan.By(onPlan))
}

func TestRenamedTaskAndCommandKeepTheirRuns(t *testing.T) {
	release := func(name string, formerly ...string) []workflow.Part {
		task := typed.Task[int, int]{Service: "flows", Name: name}
		command := typed.Command[int, int]{Service: "flows", Name: name}
		return []workflow.Part{
			task.By(func(context.Context, typed.Run, int) (int, error) { return 0, nil }).Formerly(formerly...),
			command.By(func(*ringcore.Tx, int) (int, error) { return 0, nil }).Formerly(formerly...),
			flow.By(func(w *workflow.Run, _ int) (int, error) {
				workflow.Do(w, task, 0)
				workflow.Call(w, command, "b", 0)
				return readsOne(w, 0)
			}),
		}
	}
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.deploy(s.Nodes(), release("bill")...)
		s.start("a", 0)
		s.deploy(s.Nodes(), release("charge", "bill")...)
		s.signal("a", 7)
		s.awaitState("a", workflow.Completed, "")
	})
}

func TestHasIsFalseBeforeTheWaitThatARunHasReached(t *testing.T) {
	before, after := workflow.Change{Name: "before"}, workflow.Change{Name: "after"}
	changed := flow.By(func(w *workflow.Run, _ int) (int, error) {
		next := number.Next(w)
		if w.Has(before) {
			_ = book(w, "a", 1)
		}
		n, err := next.Wait()
		if w.Has(after) {
			_ = book(w, "a", 2)
		}
		return n, err
	})
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.deploy(s.Nodes(), changed, before, after)
		s.awaitChange(after)
		s.signal("a", 7)
		s.wantResult("a", 7, nil)
		s.wantNotes("a", 2)
	})
}

func TestRenamedTaskKeepsItsIDThroughARestore(t *testing.T) {
	testenv.Long(t)
	ids := make(chan string, 10)
	onCharge := func(_ context.Context, run typed.Run, n int) (int, error) {
		ids <- run.ID
		return n, nil
	}
	release := func(name string, formerly ...string) []workflow.Part {
		task := typed.Task[int, int]{Service: "flows", Name: name}
		return []workflow.Part{
			task.By(onCharge).Formerly(formerly...),
			flow.By(func(w *workflow.Run, _ int) (int, error) {
				n, _ := number.Next(w).Wait()
				return workflow.Do(w, task, n).Wait()
			}),
		}
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.start("a", 0)
		backup := s.Backup()
		s.deploy(s.Nodes(), release("bill")...)
		s.signal("a", 7)
		s.wantResult("a", 7, nil)
		before := <-ids
		for _, next := range [][]workflow.Part{release("bill", "bill", "charge"), release("charge", "bill")} {
			s.Restore(backup)
			s.deploy(s.Nodes(), next...)
			s.signal("a", 7)
			s.wantResult("a", 7, nil)
			if after := <-ids; before != after {
				t.Errorf("the task has run as %s and as %s", before, after)
			}
		}
	})
}

// Each release has a name for the task, and then its former names.
func TestRenamedTaskKeepsItsIDThroughRetries(t *testing.T) {
	testenv.Long(t)
	releases := [][]string{{"bill"}, {"bill", "charge"}, {"charge", "bill"}, {"charge"}}
	p := newProvider()
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		for i, names := range releases {
			task := typed.Task[int, int]{Service: "flows", Name: names[0]}
			fn := func(w *workflow.Run, n int) (int, error) { return workflow.Do(w, task, n).Wait() }
			s.deploy(s.Nodes(), task.By(p.onPay).Formerly(names[1:]...), flow.By(fn))
			for began := range i + 1 {
				key := fmt.Sprint("run-", began)
				if began == i {
					s.start(key, declined)
				} else {
					s.do(flow.Retry, key)
				}
				s.awaitState(key, workflow.Failed, "")
				p.want(t, fmt.Sprint(key, " ", declined), i-began+1, 1)
			}
		}
	})
}

func TestChildrenKeepTheirIDsAtOtherPlacesAfterARestore(t *testing.T) {
	fetch := typed.Task[none, []string]{Service: "flows", Name: "fetch"}
	bill := typed.Task[string, none]{Service: "flows", Name: "bill"}
	var bank outsider
	bank.reset()
	var customers atomic.Pointer[[]string]
	customers.Store(new([]string))
	fn := func(w *workflow.Run, depth int) (int, error) {
		if depth > 0 {
			return 0, workflow.Do(w, bill, w.Key()).Err()
		}
		keys, err := workflow.Do(w, fetch, none{}).Wait()
		for _, key := range keys {
			err = errors.Join(err, workflow.Child(w, flow, key, 1).Err())
		}
		return 0, err
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.Skip(oneDay)
		backup := s.Backup()
		customers.Store(&[]string{"b", "c"})
		s.Skip(oneDay)
		customers.Store(&[]string{"a", "b", "c"})
		s.Restore(backup)
		s.Skip(time.Minute)
		bank.want(t, "a", "b", "c")
	}, flow.On(daily, nil), bill.By(bank.do), fetch.By(func(context.Context, typed.Run, none) ([]string, error) { return *customers.Load(), nil }))
}
