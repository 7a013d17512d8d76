package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has random programs whose branches share one generator. If a replay ran them in another order, they would draw other
// steps, and the run would be held.

// A tangle is one call of such a program.
type tangle struct {
	w        *workflow.Run
	random   *rand.Rand
	budget   int                      // of operations
	branches []*workflow.Future[none] // all so far
	notes    int
}

// entry adds a note to the run's ledger. Unlike a Call, it takes a time that differs from run to run.
var entry = typed.Task[int, none]{Service: "flows", Name: "entry", AtOnce: 1000, Retry: typed.Retry{For: typed.Forever}}

// stalled makes each program panic at its start. Its run is then held, and its events pile up.
var stalled atomic.Bool

const stallReason = "the test has stalled it"

func onTangle(w *workflow.Run, seed int) (int, error) {
	if stalled.Load() {
		panic(stallReason)
	}
	g := &tangle{w: w, random: rand.New(rand.NewPCG(uint64(seed), 0)), budget: 60}
	var all []*workflow.Future[none]
	for range 3 {
		all = append(all, g.fork())
	}
	for _, b := range all {
		if err := b.Err(); g.stops(err) {
			return 0, err
		}
	}
	return 1, g.play()
}

func (g *tangle) fork() *workflow.Future[none] {
	b := branch(g.w, fmt.Sprint(g.random.IntN(1000)), g.play)
	g.branches = append(g.branches, b)
	return b
}

// stops reports whether a function returns an error. It always returns that of a task, so that a retry can mend it.
func (g *tangle) stops(err error) bool {
	if errors.Is(err, errGivenUp) || errors.Is(err, workflow.ErrCanceled) {
		g.w.Canceled()
		return g.random.IntN(4) == 0
	}
	return err != nil
}

func (g *tangle) play() error {
	var own []workflow.Step // it waits for no others, so that no two branches wait for each other
	for n := 2 + g.random.IntN(8); n > 0 && g.budget > 0; n-- {
		g.budget--
		if err := g.operate(&own); g.stops(err) {
			return err
		}
	}
	return nil
}

func (g *tangle) operate(own *[]workflow.Step) error {
	w, draw := g.w, g.random.IntN
	switch draw(16) {
	case 0, 1:
		return workflow.Do(w, nap, draw(300)).Err()
	case 2:
		return sleep(w, draw(3))
	case 3:
		_, err := w.First(number.Next(w), w.After(5*time.Second))
		return err
	case 4:
		_, err := workflow.Local(w, fmt.Sprint(draw(1000)), func() (int, error) { return 0, nil })
		number.Poll(w)
		return err
	case 5, 6:
		*own = append(*own, g.fork())
	case 7:
		*own = append(*own, workflow.Do(w, nap, draw(300)), w.After(time.Second))
	case 8:
		for i, err := range workflow.Finished(w, *own...) {
			if err == nil {
				err = (*own)[i].(interface{ Err() error }).Err()
			}
			if err != nil || draw(2) == 0 {
				return err
			}
		}
	case 9:
		if len(g.branches) > 0 {
			g.branches[draw(len(g.branches))].Cancel()
		}
	case 10:
		ended := false
		branch(w, "sets", func() error {
			defer func() { ended = true }()
			return g.play()
		})
		return w.Until(func() bool { return ended })
	case 11:
		g.notes++
		n := g.notes
		w.Undo(func() error { return workflow.Do(w, entry, -n).Err() })
		return workflow.Do(w, entry, n).Err()
	case 12:
		_, err := workflow.Each(w, nap, []int{draw(100), draw(100)}, workflow.Pace{})
		return err
	case 13:
		return workflow.Do(w, flaky, 1).Err()
	case 14:
		return errGivenUp
	default:
		return number.Next(w).Err()
	}
	return nil
}

// entries is what the task entry has written, by run.
type entries struct {
	mu     sync.Mutex
	random *rand.Rand
	notes  map[string][]int
}

func (e *entries) onEntry(_ context.Context, run typed.Run, n int) (none, error) {
	e.mu.Lock()
	e.notes[run.Key] = append(e.notes[run.Key], n)
	takes := time.Duration(e.random.IntN(500)) * time.Millisecond
	e.mu.Unlock()
	time.Sleep(takes)
	return none{}, nil
}

// wantUndone checks that each note of a run was taken back after it was last written.
func (e *entries) wantUndone(t *testing.T, key string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i, n := range e.notes[key] {
		if n > 0 && !slices.Contains(e.notes[key][i:], -n) {
			t.Errorf("%s has failed, and has left the note %d of %v", key, n, e.notes[key])
		}
	}
}

// tangledRun is what the test knows of a run.
type tangledRun struct {
	key      string
	canceled time.Time // when a cancel was acknowledged
	ended    bool
}

func TestRandomBranchesAreNeverHeld(t *testing.T) {
	seed := testenv.Seed(t)
	declared := flow
	declared.Keep = 0
	declared.Resident, declared.StopOnCancel = seed%2 == 1, seed%4 < 2
	written := &entries{random: testenv.NewRand(seed, "entries"), notes: make(map[string][]int)}
	cfg := config(declared.By(onTangle), nap.By(onNap), entry.By(written.onEntry), flakyMethod())
	if seed%8 < 4 {
		cfg.Capabilities = append(cfg.Capabilities, residentAtEachWait)
	}
	ringcoretest.Simulate(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s, r := story{c, t}, testenv.Rand(t)
		var runs []*tangledRun
		disturbances := []func(){
			func() { c.RandomFaults(5 * time.Second) },
			func() {
				stalled.Store(true)
				defer stalled.Store(false)
				rollOut(c, cfg) // the functions in memory go
				s.prod(r, runs, 3)
			},
			func() { c.Resize(16) },
		}
		for _, i := range r.Perm(len(disturbances)) {
			for range 10 {
				run := &tangledRun{key: fmt.Sprint("run", len(runs))}
				s.start(run.key, r.Int())
				runs = append(runs, run)
			}
			s.prod(r, runs, 2)
			disturbances[i]()
			c.Settle()
		}
		for began := time.Now(); slices.ContainsFunc(runs, func(run *tangledRun) bool { return !run.ended }); s.prod(r, runs, 1) {
			if time.Since(began) > 10*time.Minute {
				t.Fatal("some runs do not end")
			}
		}
		for _, run := range runs {
			s.judge(run, written, declared.StopOnCancel)
		}
	})
}

// prod signals, cancels and retries the runs for some seconds. A call may meet a run that has just ended.
func (s story) prod(r *rand.Rand, runs []*tangledRun, seconds int) {
	ctx := s.t.Context()
	for range seconds {
		time.Sleep(time.Second)
		for _, run := range runs {
			if run.ended {
				continue
			}
			status, err := flow.Status().Do(ctx, s.Node(0), run.key, none{})
			switch {
			case err != nil:
			case status.State == workflow.Held && !strings.HasSuffix(status.Reason, stallReason):
				s.t.Fatalf("%s is held: %s\n%s", run.key, status.Reason, listSteps(status))
			case status.Exhausted:
				run.ended = errors.Is(flow.Retry(ctx, s.Node(0), run.key), ringcore.ErrConflict)
			case !status.Ended.IsZero():
				run.ended = true
			case r.IntN(40) == 0 && run.canceled.IsZero() && flow.Cancel(ctx, s.Node(0), run.key) == nil:
				run.canceled = s.Now()
			case r.IntN(2) == 0:
				_ = number.Send(ctx, s.Node(0), run.key, 1)
			}
		}
	}
}

func listSteps(status workflow.Status) (list string) {
	for i, step := range status.Steps {
		list += fmt.Sprintf("%3d in %3d: %s %s undoes=%v %s %s\n", i+1, step.Branch, step.Kind, step.Name, step.Undoes, clockTime(step.Ended), step.Error)
	}
	return list
}

func (s story) judge(run *tangledRun, written *entries, stopsOnCancel bool) {
	status, err := flow.Status().Do(s.t.Context(), s.Node(0), run.key, none{})
	must(s.t, err)
	if status.State != workflow.Completed {
		written.wantUndone(s.t, run.key)
	}
	for i, step := range status.Steps {
		if step.Kind == "branch" && step.Ended.IsZero() {
			s.t.Errorf("%s has ended before its branch %d:\n%s", run.key, i+1, listSteps(status))
		}
		goesForward := !step.Undoes && step.Kind != "local" && step.Kind != "poll"
		if stopsOnCancel && status.Cancels > 0 && !run.canceled.IsZero() && goesForward && step.Began.After(run.canceled) {
			s.t.Errorf("%s has begun step %d after its cancel at %s:\n%s", run.key, i+1, clockTime(run.canceled), listSteps(status))
		}
	}
}
