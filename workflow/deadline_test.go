package workflow_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

const (
	inTime   = 1
	timedOut = -1
)

func raceAgainst(w *workflow.Run, deadline, rival workflow.Step) (int, error) {
	first, err := w.First(rival, deadline)
	if first == deadline {
		return timedOut, nil
	}
	return inTime, err
}

func napsInTime(w *workflow.Run, seconds int) (int, error) {
	return raceAgainst(w, w.After(8*time.Second), workflow.Do(w, nap, 100*seconds))
}

func TestDeadlineThatPassesInAnOutageWarns(t *testing.T) {
	testenv.Long(t)
	const warning = "may have been in time"
	tell(t, 1, napsInTime, func(t *testing.T, s story) {
		s.start("slow", 9)
		s.wantResult("slow", timedOut, nil)
		s.Skip(time.Minute)
		if all := strings.Join(s.Warnings(), "\n"); strings.Contains(all, warning) {
			t.Fatalf("an ordinary timeout warns: %s", all)
		}

		s.start("quick", 2)
		n := s.Node(0)
		s.Kill(n)
		time.Sleep(20 * time.Second) // the outage
		s.Restart(n)
		s.wantResult("quick", timedOut, nil)
		s.wantWarning(warning)
	}, nap.By(onNap))
}

// The release in between runs the task, but cannot take its result. The deadline comes before the next try of that.
func TestDeadlineThatOvertakesAResultWarns(t *testing.T) {
	testenv.Long(t)
	for name, fn := range map[string]function{
		"waiting": napsInTime,
		"before it waits": func(w *workflow.Run, _ int) (int, error) {
			deadline := w.After(8 * time.Second)
			task := workflow.Do(w, nap, 100)
			_ = w.After(15 * time.Second).Err()
			return raceAgainst(w, deadline, task)
		},
		"restarted": func(w *workflow.Run, n int) (int, error) {
			if n == timedOut {
				return n, nil
			}
			outcome, _ := napsInTime(w, n)
			return flow.Restart(outcome)
		},
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, fn, func(_ *testing.T, s story) {
				s.start("a", 1)
				older := config()
				older.Services = []ringcore.Service{typed.Service("flows", nap.By(onNap))}
				n := s.Node(0)
				s.Kill(n)
				s.RestartWith(n, older)
				time.Sleep(4 * time.Second) // the result is due
				s.deploy(s.Nodes(), flow.By(fn), nap.By(onNap))
				s.wantResult("a", timedOut, nil)
				s.wantWarning("could not be delivered")
			}, nap.By(onNap))
		})
	}
}

func TestLateSignalLosesToALateTimer(t *testing.T) {
	testenv.Long(t)
	fn := func(w *workflow.Run, _ int) (int, error) {
		return raceAgainst(w, w.After(5*time.Second), number.Next(w))
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("early", 0)
		s.start("late", 0)
		s.deployPaused(flow.By(fn))
		time.Sleep(3 * time.Second)
		s.signal("early", 1)
		time.Sleep(15 * time.Second) // the timers are due
		s.signal("late", 1)
		s.wantResult("early", inTime, nil)
		s.wantResult("late", timedOut, nil)
		s.wantWarning("may have been in time")
	})
}

func TestClockThatWasAheadExpiresNoDeadline(t *testing.T) {
	testenv.Long(t)
	fn := func(w *workflow.Run, _ int) (int, error) {
		_ = number.Next(w).Err()
		_ = number.Next(w).Err()
		return raceAgainst(w, w.After(10*time.Minute), number.Next(w))
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.startWithClockAhead("a")
		s.signal("a", 2)
		s.signal("a", 3)
		s.wantResult("a", inTime, nil)
	})
}

func TestTimelySignalWinsALateRaceAfterAClockWasAhead(t *testing.T) {
	testenv.Long(t)
	fn := func(w *workflow.Run, _ int) (int, error) {
		_ = number.Next(w).Err()
		_ = number.Next(w).Err()
		deadline := w.After(5 * time.Second)
		_ = w.After(10 * time.Second).Err()
		return raceAgainst(w, deadline, number.Next(w))
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.startWithClockAhead("a")
		s.signal("a", 2)
		s.signal("a", 3)
		s.wantResult("a", inTime, nil)
	})
}

// startWithClockAhead starts a run, and signals it while the clock is an hour ahead.
func (s story) startWithClockAhead(key string) {
	s.start(key, 0)
	s.SkewClock(s.Node(0), time.Hour)
	time.Sleep(3 * time.Second) // the node reads its clock
	s.signal(key, 1)
	s.Heal()
	time.Sleep(10 * time.Second)
}

func TestRetryReopensNoDeadline(t *testing.T) {
	testenv.Long(t)
	fn := func(w *workflow.Run, n int) (int, error) {
		deadline := w.After(time.Hour)
		if err := workflow.Do(w, pay, n).Err(); err != nil {
			return 0, err
		}
		return raceAgainst(w, deadline, number.Next(w))
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		s.Skip(2 * time.Hour)
		p.recover()
		s.deployPaused(flow.By(fn), pay.By(p.onPay))
		s.do(flow.Retry, "a")
		s.signal("a", 1)
		s.deploy(s.Nodes(), flow.By(fn), pay.By(p.onPay))
		s.wantResult("a", timedOut, nil)
	})
}

func TestRetryKeepsTheOrderOfTimers(t *testing.T) {
	testenv.Long(t)
	fn := func(w *workflow.Run, n int) (int, error) {
		deadline := w.After(2 * time.Hour)
		earlier := w.After(time.Hour)
		if err := workflow.Do(w, pay, n).Err(); err != nil {
			return 0, err
		}
		return raceAgainst(w, deadline, earlier)
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		s.Skip(3 * time.Hour)
		p.recover()
		s.do(flow.Retry, "a")
		s.wantResult("a", inTime, nil)
	})
}

func TestTimersThatAReleaseMovesWarn(t *testing.T) {
	testenv.Long(t)
	sets := func(delays ...time.Duration) function {
		return func(w *workflow.Run, _ int) (int, error) {
			for _, d := range delays {
				w.After(d)
			}
			return 0, w.After(10 * time.Second).Err()
		}
	}
	for name, next := range map[string]function{
		"swapped":  sets(time.Hour, time.Minute),
		"inserted": sets(time.Minute, time.Hour, time.Second),
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, sets(time.Minute, time.Hour), func(_ *testing.T, s story) {
				s.start("a", 0)
				s.deploy(s.Nodes(), flow.By(next))
				s.wantWarning("the duration of an earlier timer")
			})
		})
	}
}

// deployPaused restarts the only node so that it runs no timer or task.
func (s story) deployPaused(parts ...workflow.Part) {
	n := s.Node(0)
	s.Stop(n)
	s.RestartWith(n, pausedConfig(parts...))
}
