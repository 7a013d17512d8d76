package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// keysOfOnePartition returns n keys.
func (s story) keysOfOnePartition(n int) (keys []string) {
	placeOf := func(key string) string { return fmt.Sprint(s.Node(0).Locate("", []byte(key))) }
	for i := 0; len(keys) < n; i++ {
		if key := fmt.Sprint("k", i); placeOf(key) == placeOf("k0") {
			keys = append(keys, key)
		}
	}
	return keys
}

// An expiry is small, but stores its task again. These tasks together exceed an entry of the log.
func TestLargeTasksThatExpireTogetherStopNoPartition(t *testing.T) {
	large := typed.Task[string, int]{Service: "flows", Name: "large"}
	fn := func(w *workflow.Run, _ int) (int, error) {
		return workflow.Do(w, large.With(options{Within: within}), strings.Repeat("x", 900<<10)).Wait()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		keys := s.keysOfOnePartition(16)
		for _, key := range keys {
			s.start(key, 0)
		}
		n := s.Node(0)
		s.Stop(n)
		time.Sleep(2 * within)
		s.Restart(n)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, key := range keys {
			if _, err := flow.Result(ctx, s.Node(0), key); !errors.Is(err, typed.ErrExpired) {
				t.Fatalf("the run %s has ended with %v", key, err)
			}
		}
	}, large.Remote())
}

func TestEndUserSeesNoErrorThatATaskHasReturned(t *testing.T) {
	errPrivate := errors.New("the row of bob is locked")
	atMostOnce := export
	atMostOnce.AtMostOnce = true
	failsWhenCancelled := func(ctx context.Context, _ typed.Run, _ int) (int, error) {
		<-ctx.Done()
		return 0, errPrivate
	}
	for want, e := range map[error]exporter{
		typed.ErrExpired:    {options: options{Within: within}, function: func(context.Context, typed.Run, int) (int, error) { return 0, errPrivate }},
		typed.ErrMayHaveRun: {declared: atMostOnce, options: options{Timeout: within}, function: failsWhenCancelled},
	} {
		e.tell(t, runWays, func(t *testing.T, x *exporting) {
			ann := ringcoretest.As(x.Node(0), "ann")
			must(t, flow.Start(t.Context(), ann, "a", 1))
			if _, err := flow.Result(t.Context(), ann, "a"); !errors.Is(err, want) || strings.Contains(err.Error(), "bob") {
				t.Errorf("the end user reads %v, want %v alone", err, want)
			}
			if _, err := x.outcome("a"); !errors.Is(err, want) || !strings.Contains(err.Error(), "bob") {
				t.Errorf("trusted code reads %v, want %v with its cause", err, want)
			}
		})
	}
}

func TestHandlerPassesNoErrorOfAnExpiredTaskToAnEndUser(t *testing.T) {
	outcome := typed.Query[none, int]{Service: "flows", Name: "outcome", Public: true}
	onOutcome := func(_ *ringcore.Tx, kept typed.Answer[int], _ none) (int, error) { return kept.Result() }
	x := &exporting{way: way{from: "command"}}
	x.declared = export
	x.function = func(context.Context, typed.Run, int) (int, error) { return 0, errors.New("the row of bob is locked") }
	x.call(export.With(options{Within: within}))
	ringcoretest.Simulate(t, 1, x.config(outcome.By(typed.Read(onOutcome))), func(t *testing.T, c *ringcoretest.Cluster) {
		x.story = story{c, t}
		x.begin("a")
		if _, err := x.outcome("a"); !strings.Contains(fmt.Sprint(err), "bob") {
			t.Errorf("trusted code reads %v", err)
		}
		_, err := outcome.Do(t.Context(), ringcoretest.As(c.Node(0), "ann"), "a", none{})
		if !errors.Is(err, typed.ErrExpired) || strings.Contains(err.Error(), "bob") {
			t.Errorf("the end user reads %v", err)
		}
	})
}

func TestLongestRetryForDoesNotEndAnItem(t *testing.T) {
	grouped := export
	grouped.Limit = typed.Limit{AtOnce: 1}
	grouped.LimitPer = typed.GroupOf(func(string, int) string { return "tenant" })
	failsOnce := func(_ context.Context, run typed.Run, n int) (int, error) {
		if run.Attempt == 1 {
			return 0, errors.New("not yet")
		}
		time.Sleep(5 * time.Second)
		return n, nil
	}
	fn := func(w *workflow.Run, _ int) (int, error) {
		return sumOf(workflow.Each(w, grouped.With(options{Retry: typed.Retry{For: math.MaxInt64}}), []int{1, 2, 3}, workflow.Pace{}))
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 6, nil)
	}, grouped.By(failsOnce))
}

// A node holds back the tries of a paced batch to space them out. While the service is paused, no expiry cancels that wait.
func TestNoTryStartsAfterItsWithinHasEndedInTheWaitForItsPace(t *testing.T) {
	const within = 30 * time.Millisecond
	var tries atomic.Int64
	onTry := func(context.Context, typed.Run, int) (int, error) {
		tries.Add(1)
		return 0, nil
	}
	countsExpired := func(w *workflow.Run, _ int) (expired int, _ error) {
		outcomes, err := workflow.Each(w, export.With(options{Within: within}), upTo(5), workflow.Pace{AtOnce: 5, PerSecond: 50})
		for _, o := range outcomes {
			if errors.Is(o.Err, typed.ErrExpired) {
				expired++
			}
		}
		return expired, err
	}
	tell(t, 1, countsExpired, func(t *testing.T, s story) {
		time.Sleep(5 * time.Second) // a new leader starts no tasks at first
		s.start("a", 0)
		time.Sleep(5 * time.Millisecond)
		s.pause(true)
		s.pause(false)
		if n := tries.Load(); n != 2 {
			t.Fatalf("%d tries have started, but only those after 0 and 20 ms are in time", n)
		}
		s.wantResult("a", 3, nil)
	}, export.By(onTry))
}
