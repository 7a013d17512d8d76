package workflow_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// unordered stands for a Go map of 1 and 2. It yields them in that order at its first call and every eighth.
type unordered struct{ calls atomic.Int64 }

func (u *unordered) keys() []int {
	if u.calls.Add(1)%8 == 1 {
		return []int{1, 2}
	}
	return []int{2, 1}
}

func TestOutcomeDoesNotGoToAnotherEntryOfAMap(t *testing.T) {
	testenv.Long(t)
	for _, stepsBefore := range []int{0, 140} {
		var payees unordered
		fn := func(w *workflow.Run, _ int) (int, error) {
			for range stepsBefore {
				w.After(time.Hour)
			}
			payee := payees.keys()[0]
			quote, err := workflow.Do(w, double, payee).Wait()
			return quote - 2*payee, err
		}
		tell(t, 1, fn, func(_ *testing.T, s story) {
			s.start("a", 0)
			s.wantResult("a", 0, nil)
			s.wantWarning("the order of a map")
		})
	}
}

func paysInOrder(keys func() []int) function {
	return func(w *workflow.Run, _ int) (_ int, err error) {
		for _, n := range keys() {
			err = errors.Join(err, book(w, "payees", n))
		}
		return 0, err
	}
}

func TestSortingAMapDoesNotRepeatAStepOfAHeldRun(t *testing.T) {
	testenv.Long(t)
	tell(t, 1, paysInOrder(new(unordered).keys), func(_ *testing.T, s story) {
		s.start("a", 0)
		s.awaitState("a", workflow.Held, "the order of a map")
		s.deploy(s.Nodes(), flow.By(paysInOrder(func() []int { return []int{2, 1} })))
		s.Skip(time.Minute)
		s.wantNotes("payees", 1)
		s.deploy(s.Nodes(), flow.By(paysInOrder(func() []int { return []int{1, 2} })))
		s.wantResult("a", 0, nil)
		s.wantNotes("payees", 1, 2)
	})
}

func TestReleaseThatSeemsToMoveAStepWarns(t *testing.T) {
	pays := func(first, second int) function {
		return func(w *workflow.Run, _ int) (int, error) {
			return 0, errors.Join(book(w, "a", first), number.Next(w).Err(), book(w, "a", second))
		}
	}
	tell(t, 1, pays(900, 100), func(_ *testing.T, s story) {
		s.start("a", 0)
		s.deploy(s.Nodes(), flow.By(pays(100, 900)))
		s.signal("a", 1)
		s.wantResult("a", 0, nil)
		s.wantWarning("the arguments of an earlier step")
	})
}

func TestArgumentsFromAClockHoldNoRun(t *testing.T) {
	var ticks atomic.Int64
	fn := func(w *workflow.Run, _ int) (int, error) {
		now := int(ticks.Add(1)+4) / 3
		return 0, errors.Join(book(w, "a", now), book(w, "b", now), book(w, "c", now))
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 0, nil)
		if warnings := s.Warnings(); len(warnings) > 0 {
			t.Errorf("warnings: %q", warnings)
		}
	})
}

func TestMapInTheMiddleOfTheJournalHoldsTheRun(t *testing.T) {
	testenv.Long(t)
	var payees unordered
	fn := func(w *workflow.Run, _ int) (int, error) {
		others := slices.Repeat([]int{4}, 10)
		for _, n := range slices.Concat(others, payees.keys(), others) {
			workflow.Do(w, double, n)
		}
		return readsOne(w, 0)
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.signal("a", 1)
		s.awaitState("a", workflow.Held, "the order of a map")
	})
}

// set writes its members in any order, as gob and protobuf do with the entries of a map.
type set map[int]bool

func (s set) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Collect(maps.Keys(s))) }

func (s *set) UnmarshalJSON(data []byte) error {
	var members []int
	err := json.Unmarshal(data, &members)
	*s = set{}
	for _, n := range members {
		(*s)[n] = true
	}
	return err
}

func TestEncodingWithoutAFixedOrderHoldsNoRun(t *testing.T) {
	testenv.Long(t)
	count := typed.Task[set, int]{Service: "flows", Name: "count"}
	onCount := func(_ context.Context, _ typed.Run, s set) (int, error) { return len(s), nil }
	fn := func(w *workflow.Run, _ int) (sum int, _ error) {
		for range 10 {
			n, _ := workflow.Do(w, count, set{1: true, 2: true, 3: true, 4: true, 5: true}).Wait()
			sum += n
		}
		return sum, nil
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		s.awaitState("a", workflow.Completed, "")
		s.wantResult("a", 50, nil)
		if warnings := s.Warnings(); len(warnings) > 0 {
			t.Errorf("warnings: %q", warnings)
		}
	}, count.By(onCount))
}

func TestTimersInAMapsOrderWarn(t *testing.T) {
	var delays unordered
	fn := func(w *workflow.Run, _ int) (int, error) {
		var timers []workflow.Step
		for _, n := range delays.keys() {
			timers = append(timers, w.After(time.Duration(n)*time.Second))
		}
		_, err := w.First(timers...)
		return 0, err
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 0, nil)
		s.wantWarning("another duration")
	})
}

func TestOldStepsThatAreRemovedTooEarlyWarn(t *testing.T) {
	old := func(w *workflow.Run, _ int) (int, error) {
		return 0, errors.Join(book(w, "a", 1000), number.Next(w).Err())
	}
	onlyNewSteps := func(w *workflow.Run, _ int) (int, error) {
		w.Has(split)
		return 0, errors.Join(book(w, "a", 100), number.Next(w).Err(), book(w, "a", 900))
	}
	tell(t, 1, old, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.deploy(s.Nodes(), flow.By(onlyNewSteps), split)
		s.signal("a", 1)
		s.wantWarning(`is on the old steps of the change "split"`)
	})
}
