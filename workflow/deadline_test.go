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
	tell(t, 1, napsInTime, func(_ *testing.T, s story) {
		s.start("a", 1)
		older := config()
		older.Services = []ringcore.Service{typed.Service("flows", nap.By(onNap))}
		n := s.Node(0)
		s.Kill(n)
		s.RestartWith(n, older)
		time.Sleep(4 * time.Second) // the result is due
		s.deploy(s.Nodes(), flow.By(napsInTime), nap.By(onNap))
		s.wantResult("a", timedOut, nil)
		s.wantWarning("could not be delivered")
	}, nap.By(onNap))
}

func TestLateSignalLosesToALateTimer(t *testing.T) {
	testenv.Long(t)
	fn := func(w *workflow.Run, _ int) (int, error) {
		return raceAgainst(w, w.After(5*time.Second), number.Next(w))
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("early", 0)
		s.start("late", 0)
		paused := config(flow.By(fn))
		paused.Pause = []string{"flows"}
		n := s.Node(0)
		s.Stop(n)
		s.RestartWith(n, paused)
		time.Sleep(3 * time.Second)
		s.signal("early", 1)
		time.Sleep(15 * time.Second) // the timers are due
		s.signal("late", 1)
		s.wantResult("early", inTime, nil)
		s.wantResult("late", timedOut, nil)
		s.wantWarning("may have been in time")
	})
}
