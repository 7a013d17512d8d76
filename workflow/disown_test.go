package workflow_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow"
)

// This file tests that a child's key is free once no retry of its parent can come.

// boss is the parent of the key "job".
var boss = workflow.Workflow[int, int]{Service: "flows", Name: "boss", Timeout: time.Hour, Keep: 30 * time.Minute}

// waitsBesideJob waits for a signal, while its child does so too.
func waitsBesideJob(w *workflow.Run, _ int) (int, error) {
	workflow.Child(w, job, "job", jobWaits)
	return readsOne(w, 0)
}

func TestChildsKeyIsFreeOnceItsParentCannotResume(t *testing.T) {
	refuses := func(w *workflow.Run, n int) (int, error) {
		_, _ = waitsBesideJob(w, n)
		return 0, errGivenUp
	}
	givesUp := func(then function) function {
		return func(w *workflow.Run, n int) (int, error) {
			if n == 1 {
				return never.Next(w).Wait()
			}
			child := workflow.Child(w, job, "job", jobWaits)
			child.Cancel()
			_ = child.Err()
			return then(w, n)
		}
	}
	waitsLong := func(w *workflow.Run, _ int) (int, error) {
		for range 100 {
			w.Now()
		}
		return never.Next(w).Wait()
	}
	completes := func(*workflow.Run, int) (int, error) { return 0, nil }
	restarts := func(*workflow.Run, int) (int, error) { return boss.Restart(1) }
	// failed is a story in which the parent fails, so that the key is blocked at first.
	failed := func(then func(story)) func(story) {
		return func(s story) {
			s.signal("boss", 1)
			time.Sleep(time.Minute)
			s.startJob(1, ringcore.ErrConflict)
			then(s)
		}
	}
	for name, c := range map[string]struct {
		parent function
		event  func(story)
	}{
		"times out":    {waitsBesideJob, func(s story) { s.Skip(time.Hour) }},
		"is cancelled": {waitsBesideJob, func(s story) { s.do(boss.Cancel, "boss") }},
		"is killed":    {waitsBesideJob, func(s story) { s.do(boss.Kill, "boss") }},
		"is killed and freed": {waitsBesideJob, func(s story) {
			s.do(boss.Kill, "boss")
			s.do(boss.Free, "boss")
		}},
		"has a parent in between": {
			func(w *workflow.Run, _ int) (int, error) { return workflow.Child(w, flow, "between", jobWaits).Wait() },
			func(s story) { s.Skip(time.Hour) },
		},
		"fails and is freed":            {refuses, failed(func(s story) { s.do(boss.Free, "boss") })},
		"fails and is cancelled":        {refuses, failed(func(s story) { s.do(boss.Cancel, "boss") })},
		"fails and is deleted":          {refuses, failed(func(s story) { s.Skip(boss.Keep) })},
		"fails and is purged":           {refuses, failed(func(s story) { s.purge("boss") })},
		"is purged with a long journal": {givesUp(waitsLong), func(s story) { s.purge("boss") }},
		"completes":                     {givesUp(completes), func(story) {}},
		"restarts":                      {givesUp(restarts), func(story) {}},
		"ignores its failure": {func(w *workflow.Run, _ int) (int, error) {
			_ = workflow.Child(w, job, "job", jobBreaks).Err()
			return 0, nil
		}, func(story) {}},
		"completes before its failure": {func(w *workflow.Run, _ int) (int, error) {
			workflow.Child(w, job, "job", jobBreaks)
			return 0, nil
		}, func(story) {}},
	} {
		t.Run(name, func(t *testing.T) {
			tellOfJobs(t, runsJob, func(t *testing.T, s story, _ *provider) {
				must(t, boss.Start(t.Context(), s.Node(0), "boss", 0))
				time.Sleep(time.Second)
				c.event(s)
				time.Sleep(time.Minute)
				s.startJob(1, nil)
				s.wantJob(1, nil)
			}, boss.By(c.parent))
		})
	}
}

func TestChildThatFailsAfterItsParentIsGoneKeepsNoKey(t *testing.T) {
	late := workflow.Workflow[int, int]{Service: "flows", Name: "late", Rerun: true}
	breaksLate := func(w *workflow.Run, _ int) (int, error) {
		return 0, errors.Join(w.After(50*time.Minute).Err(), errors.New("broken"))
	}
	const completes, restarts, waits, idles = 0, 1, 2, 3
	parent := func(w *workflow.Run, how int) (int, error) {
		if how != idles {
			workflow.Child(w, late, "late", 0)
		}
		switch how {
		case completes:
			return 0, nil
		case restarts:
			return boss.Restart(idles)
		}
		return never.Next(w).Wait()
	}
	for name, c := range map[string]struct {
		how   int
		event func(story)
		want  error
	}{
		"is deleted":    {completes, func(story) {}, nil},
		"has restarted": {restarts, func(story) {}, nil},
		"is purged":     {waits, func(s story) { s.purge("boss") }, nil},
		"is replaced": {completes, func(s story) {
			s.do(boss.Free, "boss")
			must(s.t, boss.Start(s.t.Context(), s.Node(0), "boss", idles))
		}, nil},
		"is still there": {waits, func(story) {}, ringcore.ErrConflict},
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, readsOne, func(t *testing.T, s story) {
				must(t, boss.Start(t.Context(), s.Node(0), "boss", c.how))
				time.Sleep(time.Second)
				c.event(s)
				s.Skip(51 * time.Minute)
				must(t, matches(late.Start(t.Context(), s.Node(0), "late", 1), c.want))
			}, boss.By(parent), late.By(breaksLate))
		})
	}
}

func TestKillFreesTheKeyOfADisownedChildThatIsOutOfTries(t *testing.T) {
	parent := func(w *workflow.Run, _ int) (int, error) {
		_ = workflow.Child(w, job, "job", 7).Err()
		return readsOne(w, 0)
	}
	tell(t, 1, parent, func(_ *testing.T, s story) {
		s.start("parent", 0)
		time.Sleep(time.Minute)
		s.do(job.Kill, "job")
		s.startJob(jobWaits, ringcore.ErrConflict)
		s.signal("parent", 1)
		time.Sleep(time.Second)
		s.startJob(jobWaits, nil)
	}, jobParts(newProvider())...)
}

func TestDisownedChildrenAreKeptOnlyForTheirKeep(t *testing.T) {
	const children = 600 // more than one turn disowns
	parent := func(w *workflow.Run, _ int) (int, error) {
		for i := range children {
			workflow.Child(w, flow, fmt.Sprint(i), 0)
		}
		return never.Next(w).Wait()
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		wantKept := func(want int) {
			t.Helper()
			if runs, err := workflow.List("flows").All(t.Context(), s.Node(0), workflow.Filter{Workflow: flow.Name}); len(runs) != want {
				t.Fatalf("%d children are kept, %v; want %d", len(runs), err, want)
			}
		}
		must(t, boss.Start(t.Context(), s.Node(0), "boss", 0))
		s.Skip(boss.Timeout + flow.Keep - time.Minute)
		wantKept(children)
		s.Skip(2 * time.Minute)
		wantKept(0)
	}, boss.By(parent))
}
