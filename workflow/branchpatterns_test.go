package workflow_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has the patterns for which branches exist.

// branch is workflow.Go for a function without a result.
func branch(w *workflow.Run, name string, fn func() error) *workflow.Future[none] {
	return workflow.Go(w, name, func() (none, error) { return none{}, fn() })
}

func sleep(w *workflow.Run, seconds int) error {
	return w.After(time.Duration(seconds) * time.Second).Err()
}

// books notes n in the run's ledger, and -n when that is undone.
func books(w *workflow.Run, n int) error {
	w.Undo(func() error { return book(w, w.Key(), -n) })
	return book(w, w.Key(), n)
}

// poolOf calls work for each item in a branch, at most so many at a time. It begins no more once one has failed.
func poolOf(w *workflow.Run, items []int, atOnce int, work func(int) (int, error)) (sum int, _ error) {
	var branches []*workflow.Future[int]
	running, failed := 0, false
	for _, item := range items {
		if err := w.Until(func() bool { return running < atOnce || failed }); err != nil {
			return 0, err
		}
		if failed {
			break
		}
		running++
		branches = append(branches, workflow.Go(w, fmt.Sprint("item ", item), func() (int, error) {
			n, err := work(item)
			running--
			failed = failed || err != nil
			return n, err
		}))
	}
	return awaitSum(branches)
}

func poolOfPipelines(w *workflow.Run, _ int) (int, error) {
	return poolOf(w, []int{1, 2, 4}, 2, func(item int) (int, error) {
		n, err := workflow.Do(w, double, item).Wait()
		if err != nil {
			return 0, err
		}
		return workflow.Do(w, double, n).Wait()
	})
}

func listensBesideItsWork(w *workflow.Run, _ int) (int, error) {
	heard := 0
	branch(w, "listener", func() error {
		for {
			n, err := number.Next(w).Wait()
			if err != nil {
				return err
			}
			heard += n
		}
	})
	n, err := workflow.Do(w, double, 50).Wait()
	if err != nil {
		return 0, err
	}
	err = w.Until(func() bool { return heard >= 3 })
	return n + heard, err
}

func undoesTheLoserOfARace(w *workflow.Run, _ int) (int, error) {
	booked := false
	slow := workflow.Go(w, "slow", func() (int, error) {
		if err := books(w, 1); err != nil {
			return 0, err
		}
		booked = true
		return never.Next(w).Wait()
	})
	quick := workflow.Go(w, "quick", func() (int, error) {
		if err := w.Until(func() bool { return booked }); err != nil {
			return 0, err
		}
		return 2, books(w, 2)
	})
	if _, err := wins(w, quick, slow); err != nil {
		return 0, err
	}
	slow.Cancel()
	if err := matches(slow.Err(), workflow.ErrCanceled); err != nil {
		return 0, err
	}
	return quick.Wait()
}

func runsAGraph(w *workflow.Run, _ int) (int, error) {
	node := func(name string, inputs ...*workflow.Future[int]) *workflow.Future[int] {
		return workflow.Go(w, name, func() (int, error) {
			sum, err := awaitSum(inputs)
			if err != nil {
				return 0, err
			}
			return workflow.Do(w, double, sum+1).Wait()
		})
	}
	a := node("a")
	return node("d", node("b", a), node("c", a)).Wait()
}

// compensatesEachBranch has one branch that succeeds, one that fails, and one that is still open then.
func compensatesEachBranch(w *workflow.Run, _ int) (int, error) {
	if err := branch(w, "hotel", func() error { return books(w, 1) }).Err(); err != nil {
		return 0, err
	}
	booked := false
	branch(w, "car", func() error {
		if err := books(w, 2); err != nil {
			return err
		}
		booked = true
		return workflow.Do(w, endless, none{}).Err()
	})
	return 0, branch(w, "flight", func() error {
		if err := errors.Join(w.Until(func() bool { return booked }), books(w, 3)); err != nil {
			return err
		}
		return errGivenUp
	}).Err()
}

var patterns = map[string]struct {
	fn      function
	signals []int
	result  int
	err     error
	notes   []int
}{
	"pool":          {fn: poolOfPipelines, result: 28},
	"listener":      {fn: listensBesideItsWork, signals: []int{1, 2}, result: 103},
	"race":          {fn: undoesTheLoserOfARace, result: 2, notes: []int{1, 2, -1}},
	"graph":         {fn: runsAGraph, result: 26},
	"compensations": {fn: compensatesEachBranch, err: errGivenUp, notes: []int{1, 2, 3, -3, -2, -1}},
}

func TestPatternsOfBranches(t *testing.T) {
	for name, p := range patterns {
		t.Run(name, func(t *testing.T) {
			eachWay(t, flow, p.fn, func(_ *testing.T, s story) {
				s.start("a", 0)
				for _, n := range p.signals {
					s.signal("a", n)
				}
				s.wantResult("a", p.result, p.err)
				s.wantNotes("a", p.notes...)
				s.wantQuiet()
			})
		})
	}
}

func TestPatternsOfBranchesSurviveACrashAtEachStep(t *testing.T) {
	testenv.Slow(t)
	declared := flow
	declared.Resident = true // CrashAtEachStep tries both ways
	for name, p := range patterns {
		t.Run(name, func(t *testing.T) {
			ringcoretest.CrashAtEachStep(t, crashNodes(), config(declared.By(p.fn)), func(t *testing.T, c *ringcoretest.Cluster) {
				on := typed.Client(c.Client(client.Config{}))
				ringcoretest.Eventually(t, "the run starts", func() error { return declared.Start(t.Context(), on, "a", 0) })
				for _, n := range p.signals {
					ringcoretest.Eventually(t, "the signal is sent", func() error {
						_, err := number.Command().Once(fmt.Sprint(n)).Do(t.Context(), on, "a", n)
						return err
					})
				}
				if got, err := declared.Result(t.Context(), on, "a"); got != p.result || !errors.Is(err, p.err) {
					t.Errorf("the run has ended with %d, %v", got, err)
				}
				if got, err := notes.Do(t.Context(), on, "a", none{}); !slices.Equal(got, p.notes) {
					t.Errorf("the ledger is %v, %v", got, err)
				}
			})
		})
	}
}
