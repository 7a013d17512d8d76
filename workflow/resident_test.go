package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// residentAtEachWait has the function of a workflow with Resident stay in memory, however short its run is.
var residentAtEachWait = ringcore.Capability{Name: "ringcoretest.resident", Newest: 2}

// visits counts the calls of a function.
type visits struct{ begun, open atomic.Int32 }

// residentFlow is flow with Resident. Its function begins with enough steps to stay in memory.
func (v *visits) residentFlow(fn function) workflow.Part {
	resident := flow
	resident.Resident = true
	return resident.By(v.counted(fn))
}

func (v *visits) counted(fn function) function {
	return func(w *workflow.Run, n int) (int, error) {
		v.begun.Add(1)
		v.open.Add(1)
		defer v.open.Add(-1)
		for range 20 {
			w.Now()
		}
		return fn(w, n)
	}
}

func (v *visits) wantOpen(t *testing.T, want int32) {
	t.Helper()
	if got := v.open.Load(); got != want {
		t.Fatalf("%d functions are in memory, want %d", got, want)
	}
}

// tellResident is tell for flow with Resident. It also checks that no function outlasts the nodes.
func tellResident(t *testing.T, nodes int, fn function, test func(*testing.T, story, *visits), parts ...workflow.Part) {
	v := new(visits)
	ringcoretest.Simulate(t, nodes, config(append(parts, v.residentFlow(fn))...), func(t *testing.T, c *ringcoretest.Cluster) { test(t, story{c, t}, v) })
	v.wantOpen(t, 0)
}

// addsUp sums signals up to the first zero.
func addsUp(w *workflow.Run, _ int) (sum int, _ error) {
	for {
		n, err := number.Next(w).Wait()
		if n == 0 {
			return sum, err
		}
		sum += n
	}
}

func TestResidentFunctionIsReplayedOnlyWhenItsJournalHasDoubled(t *testing.T) {
	const rounds = 60
	for name, round := range map[string]func(*workflow.Run) (int, error){
		"task":  func(w *workflow.Run) (int, error) { return workflow.Do(w, double, 1).Wait() },
		"race":  func(w *workflow.Run) (int, error) { return wins(w, workflow.Do(w, double, 1), w.After(year)) },
		"batch": func(w *workflow.Run) (int, error) { return sumOf(workflow.Each(w, double, []int{1}, workflow.Pace{})) },
		"result that comes before its wait": func(w *workflow.Run) (int, error) {
			early := workflow.Do(w, fetchPage, 1000)
			_ = w.After(50 * time.Millisecond).Err()
			page, err := early.Wait()
			return len(page) / 500, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			fn := func(w *workflow.Run, _ int) (sum int, _ error) {
				for range rounds {
					n, err := round(w)
					if err != nil {
						return 0, err
					}
					sum += n
				}
				return sum, nil
			}
			tellResident(t, 1, fn, func(t *testing.T, s story, v *visits) {
				s.start("a", 0)
				s.wantResult("a", 2*rounds, nil)
				if calls := v.begun.Load(); calls < 3 || calls > 5 {
					t.Errorf("the function was called %d times", calls)
				}
				v.wantOpen(t, 0)
			}, fetchPage.By(onFetchPage))
		})
	}
}

// Each of these values fills its turn, so the step after it begins in another.
func TestResidentFunctionStaysAfterALongValue(t *testing.T) {
	const rounds, size = 8, 200_000
	fn := func(w *workflow.Run, _ int) (sum int, _ error) {
		for range rounds {
			page, err := workflow.Do(w, fetchPage, size).Wait()
			if err != nil {
				return 0, err
			}
			weighed := workflow.Do(w, weighTask, page)
			err = book(w, w.Key(), 1)
			n, _ := weighed.Wait()
			if err != nil {
				return 0, err
			}
			sum += n
		}
		return sum, nil
	}
	tellResident(t, 1, fn, func(t *testing.T, s story, v *visits) {
		s.start("a", 0)
		s.wantResult("a", rounds*size, nil)
		s.wantNotes("a", slices.Repeat([]int{1}, rounds)...)
		if calls := v.begun.Load(); calls > 3 {
			t.Errorf("the function was called %d times", calls)
		}
	}, fetchPage.By(onFetchPage), weighMethods())
}

// The new features meet: a key runs again, and its resident run with long arguments goes on under an Earlier function.
func TestResidentRunGoesOnWithAnEarlierFunctionAndIsRerun(t *testing.T) {
	declared := flow
	declared.Resident = true
	declared.Rerun = true
	v := new(visits)
	weighsBefore := func(rest function) function {
		return v.counted(func(w *workflow.Run, n int) (int, error) {
			if _, err := weighs(w, n); err != nil {
				return 0, err
			}
			_ = number.Next(w).Err()
			return rest(w, 0)
		})
	}
	old, current := weighsBefore(firstRelease), weighsBefore(secondRelease)
	ringcoretest.Simulate(t, 3, config(declared.By(old), weighMethods()), func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.start("a", longestText)
		s.signal("a", 1)
		time.Sleep(time.Second)
		s.deploy(s.Nodes(), declared.By(current), declared.Earlier(old), weighMethods())
		time.Sleep(5 * time.Second) // leaders move for some seconds after a restart, and a function does not move along
		must(t, never.Send(t.Context(), s.Node(0), "a", 1))
		time.Sleep(15 * time.Second) // the nodes replay their samples beside the resident function
		v.wantOpen(t, 1)
		if warnings := strings.Join(s.Warnings(), "\n"); strings.Contains(warnings, "held") {
			t.Errorf("status warns: %s", warnings)
		}
		s.finishWith("a", 1, 10)

		s.start("a", longestText)
		s.signal("a", 1)
		s.finishWith("a", 1, 10, 1, 2, 20)
	})
	v.wantOpen(t, 0)
}

func TestFunctionStaysOnlyIfItsWorkflowIsResidentAndItsRunLong(t *testing.T) {
	v := new(visits)
	short := workflow.Workflow[int, int]{Service: "flows", Name: "short", Resident: true}
	onShort := func(w *workflow.Run, n int) (int, error) {
		v.open.Add(1)
		defer v.open.Add(-1)
		return addsUp(w, n)
	}
	tell(t, 1, v.counted(addsUp), func(t *testing.T, s story) {
		s.start("a", 0)
		must(t, short.Start(t.Context(), s.Node(0), "b", 0))
		for range 3 {
			s.signal("a", 1)
			s.signal("b", 1)
			v.wantOpen(t, 0)
		}
	}, short.By(onShort))
}

func TestResidentFunctionEndsWhenItIsNoLongerNeeded(t *testing.T) {
	const sweep = 6 * time.Second
	erase := typed.Command[none, none]{Service: "flows", Name: "erase"}
	onErase := func(tx *ringcore.Tx, _ none) (none, error) {
		tx.Purge()
		return none{}, nil
	}
	for name, c := range map[string]struct {
		nodes  int
		event  func(story)
		goesOn bool
	}{
		"cancel": {1, func(s story) { s.do(flow.Cancel, "a") }, false},
		"kill":   {1, func(s story) { s.do(flow.Kill, "a") }, false},
		"purge": {1, func(s story) {
			_, err := erase.Do(s.t.Context(), s.Node(0), "a", none{})
			must(s.t, err)
			time.Sleep(sweep)
		}, false},
		"idle": {1, func(s story) {
			s.Limit(time.Hour)
			time.Sleep(10*time.Minute + sweep)
		}, true},
		"restart": {1, func(s story) {
			n := s.Node(0)
			s.Stop(n)
			s.Restart(n)
		}, true},
		"handoff": {4, func(s story) { s.Leave(s.Leader("flows", "a")) }, true},
		"resize":  {1, func(s story) { s.Resize(16) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			tellResident(t, c.nodes, addsUp, func(t *testing.T, s story, v *visits) {
				s.Settle()
				s.start("a", 0)
				s.signal("a", 1)
				s.signal("a", 2)
				v.wantOpen(t, 1)
				c.event(s)
				v.wantOpen(t, 0)
				if c.goesOn {
					s.Settle()
					s.signal("a", 4)
					s.signal("a", 0)
					s.wantResult("a", 7, nil)
				}
			}, erase.By(onErase))
		})
	}
}

// drawsNumbers takes a Local step after each of two signals, and returns those results as digits after a third. It begins
// all signals first, so that its open steps do not show whether a turn was lost.
func drawsNumbers(draw func() int) function {
	return func(w *workflow.Run, _ int) (digits int, _ error) {
		first, second, third := number.Next(w), number.Next(w), number.Next(w)
		for _, signal := range []*workflow.Future[int]{first, second} {
			_ = signal.Err()
			digit, _ := workflow.Local(w, "draw", func() (int, error) { return draw(), nil })
			digits = 10*digits + digit
		}
		return digits, third.Err()
	}
}

func (s story) loseSignal(on *ringcore.Node) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	if err := number.Send(ctx, on, "a", 1); err == nil {
		s.t.Fatal("the signal was stored")
	}
}

func TestResidentFunctionForgetsATurnThatWasRolledBack(t *testing.T) {
	var draws atomic.Int32
	draw := func() int {
		n := draws.Add(1)
		if n == 2 {
			time.Sleep(2 * time.Second) // beyond its caller's deadline
		}
		return int(n)
	}
	tellResident(t, 1, drawsNumbers(draw), func(t *testing.T, s story, _ *visits) {
		s.start("a", 0)
		s.signal("a", 1)
		s.loseSignal(s.Node(0))
		time.Sleep(1100 * time.Millisecond)
		s.signal("a", 1)
		s.signal("a", 0)
		s.wantResult("a", 13, nil)
	})
}

func TestResidentFunctionForgetsATurnThatAnotherLeaderHasReplaced(t *testing.T) {
	var draws atomic.Int32
	tellResident(t, 3, drawsNumbers(func() int { return int(draws.Add(1)) }), func(t *testing.T, s story, v *visits) {
		s.Settle()
		s.start("a", 0)
		s.signal("a", 1)
		first := s.Leader("flows", "a")
		others := slices.DeleteFunc(s.Nodes(), func(n *ringcore.Node) bool { return n == first })
		s.Isolate(first)
		s.loseSignal(first)
		if draws.Load() != 2 {
			t.Fatalf("the isolated leader has drawn %d numbers", draws.Load())
		}
		ringcoretest.Eventually(t, "another leader takes a signal", func() error {
			_, err := number.Command().Once("third").Do(t.Context(), others[0], "a", 1)
			return err
		})
		v.wantOpen(t, 2)
		s.Heal()
		ringcoretest.Eventually(t, "the first leader leads again", func() error {
			if s.Leader("flows", "a") != first {
				return errors.New("another leads")
			}
			return nil
		})
		s.signal("a", 0)
		s.wantResult("a", 13, nil)
		time.Sleep(10 * time.Second)
		v.wantOpen(t, 0)
	})
}

func TestResidentFunctionThatIsNotDeterministicIsHeldWithoutAFailover(t *testing.T) {
	var setting atomic.Bool
	fn := func(w *workflow.Run, n int) (int, error) {
		if setting.Load() {
			w.Rand()
		}
		return addsUp(w, n)
	}
	tellResident(t, 1, fn, func(t *testing.T, s story, v *visits) {
		s.start("a", 0)
		s.signal("a", 1)
		setting.Store(true)
		for range 21 {
			s.signal("a", 1)
		}
		s.awaitState("a", workflow.Held, "step 21")
		v.wantOpen(t, 0)
		setting.Store(false)
		s.signal("a", 0)
		s.wantResult("a", 22, nil)
	})
}

func TestDeferredFunctionsOfAResidentEndBeforeTheNextReplay(t *testing.T) {
	var inside, overlaps atomic.Int32
	fn := func(w *workflow.Run, n int) (_ int, err error) {
		if inside.Add(1) > 1 {
			overlaps.Add(1)
		}
		defer func() {
			if recover() != nil {
				err = errGivenUp // it counts for nothing
			}
			w.Logger().Info("leaving")
			time.Sleep(10 * time.Millisecond)
			inside.Add(-1)
		}()
		return addsUp(w, n)
	}
	tellResident(t, 1, fn, func(t *testing.T, s story, v *visits) {
		s.start("a", 0)
		for range 30 {
			s.signal("a", 1)
		}
		s.signal("a", 0)
		s.wantResult("a", 30, nil)
		if v.begun.Load() != 3 || overlaps.Load() > 0 {
			t.Errorf("%d of %d calls have begun before the last had ended", overlaps.Load(), v.begun.Load())
		}
	})
}

func TestResidentFunctionThatHangsAtItsEndDoesNotKeepItsNodeFromStopping(t *testing.T) {
	const runs = 40 // several in each partition
	var hangs atomic.Pointer[chan none]
	fn := func(w *workflow.Run, n int) (int, error) {
		defer func() {
			if freed := hangs.Load(); freed != nil {
				<-*freed
			}
		}()
		return addsUp(w, n)
	}
	tellResident(t, 1, fn, func(t *testing.T, s story, v *visits) {
		for i := range runs {
			s.start(fmt.Sprint(i), 0)
			s.signal(fmt.Sprint(i), 1)
		}
		freed := make(chan none)
		hangs.Store(&freed)
		began := time.Now()
		s.Stop(s.Node(0))
		if took := time.Since(began); took < time.Second || took > 30*time.Second {
			t.Errorf("the node has stopped after %v", took)
		}
		v.wantOpen(t, runs)
		close(freed)
		time.Sleep(time.Second)
	})
}

// logLines collects the lines of a log that have the attribute "round".
type logLines struct {
	mu  sync.Mutex
	all []string
}

func (l *logLines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if strings.Contains(string(line), "round=") {
		l.all = append(l.all, string(line))
	}
	return len(line), nil
}

func TestLoggerOfAResidentFunctionNamesThePresentTurn(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		log := w.Logger().WithGroup("g").With("kept", 1)
		_ = number.Next(w).Err()
		log.Info("line", "round", 1)
		_ = never.Next(w).Err()
		log.Info("line", "round", 2)
		return 0, nil
	}
	v, log := new(visits), new(logLines)
	cfg := config(v.residentFlow(fn))
	cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	var execution string
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.start("a", 0)
		s.signal("a", 1)
		must(t, never.Send(t.Context(), s.Node(0), "a", 1))
		s.wantResult("a", 0, nil)
		execution = s.executionOf(flow, "a")
	})
	if v.begun.Load() != 2 || len(log.all) != 2 ||
		!strings.Contains(log.all[0], "method=number workflow=flow execution="+execution+" g.kept=1 g.round=1") ||
		!strings.Contains(log.all[1], "method=never workflow=flow execution="+execution+" g.kept=1 g.round=2") {
		t.Errorf("after %d calls the log has %q", v.begun.Load(), log.all)
	}
}
