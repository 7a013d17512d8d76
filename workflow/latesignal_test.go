package workflow_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// tellNumber sends a signal to the key "job", as a message.
var tellNumber = typed.Command[int, none]{Service: "flows", Name: "tell-number"}

func onTellNumber(tx *ringcore.Tx, n int) (none, error) {
	return none{}, number.Command().Send(tx, "job", n)
}

// delaySignal sends a signal to the key "job". It arrives at retryParked.
func (s story) delaySignal(n int) {
	s.t.Helper()
	s.pause(true)
	_, err := tellNumber.Do(s.t.Context(), s.Node(0), "sender", n)
	must(s.t, err)
	time.Sleep(time.Second)
	s.park(number.Name)
	s.pause(false)
}

func (s story) purge(key string) {
	s.t.Helper()
	type purger interface {
		Purge(ctx context.Context, service, bucket, key string) error
	}

	must(s.t, s.Node(0).Admin().(purger).Purge(s.t.Context(), "flows", "", key))
}

func TestLateSignalNeverActsOnALaterRun(t *testing.T) {
	next := func(s story) { s.startJob(jobWaits, nil) }
	for name, c := range map[string]struct{ before, after func(story) }{
		"replaced": {before: func(s story) { s.do(job.Cancel, "job"); next(s) }},
		"replaced twice": {before: func(s story) {
			for range 2 {
				s.do(job.Kill, "job")
				next(s)
			}
			s.Skip(8 * 24 * time.Hour)
		}},
		"freed":             {before: func(s story) { s.do(job.Kill, "job"); s.do(job.Free, "job"); next(s) }},
		"no longer kept":    {before: func(s story) { s.do(job.Kill, "job"); s.Skip(2 * job.Keep) }, after: next},
		"purged":            {before: func(s story) { s.purge("job") }, after: next},
		"purged, and again": {before: func(s story) { s.purge("job"); next(s) }},
		"purged twice":      {before: func(s story) { s.purge("job"); s.purge("job") }, after: next},
		"freed and purged":  {before: func(s story) { s.do(job.Kill, "job"); s.do(job.Free, "job"); s.purge("job"); next(s) }},
		"long gone":         {before: func(s story) { s.do(job.Kill, "job"); s.Skip(8 * oneDay) }, after: next},
		"long replaced":     {before: func(s story) { s.purge("job"); next(s); s.Skip(8 * oneDay) }},
	} {
		t.Run(name, func(t *testing.T) {
			tellOfJobs(t, readsOne, func(_ *testing.T, s story, _ *provider) {
				next(s)
				s.delaySignal(10)
				c.before(s)
				s.retryParked()
				if c.after != nil {
					c.after(s)
				}
				s.wantJobIs(workflow.Running)
				s.wantWarning("was dropped")
			}, tellNumber.By(onTellNumber))
		})
	}
}

func TestSignalFromBeforeItsRunWaitsForIt(t *testing.T) {
	tellOfJobs(t, readsOne, func(_ *testing.T, s story, _ *provider) {
		for n := 1; n <= 2; n++ { // the key has no run, and then an ended one
			s.delaySignal(n)
			s.startJob(jobWaits, nil)
			s.retryParked()
			s.wantJob(n, nil)
		}
	}, tellNumber.By(onTellNumber))
}

func TestLateSignalIsNotKeptForAChildThatWaitsToStart(t *testing.T) {
	delay := func(s story) { s.delaySignal(100) }
	tellOfStoppingChild(t, 10, delay, func(s story, parent workflow.Workflow[int, int]) {
		s.retryParked()
		s.signal("job", 1)
		s.Skip(62 * time.Minute)
		if got, err := parent.Result(s.t.Context(), s.Node(0), "parent"); got != 11 || err != nil {
			s.t.Errorf("the parent has ended with %d, %v", got, err)
		}
	})
}

// On time, the start would have met the first run open, and so would the signal.
func TestDelayedStartGivesItsRunNoSignalOfTheEarlierOne(t *testing.T) {
	for name, end := range map[string]func(story){
		"cancelled": func(s story) { s.do(job.Cancel, "job") },
		"purged":    func(s story) { s.purge("job") },
	} {
		t.Run(name, func(t *testing.T) {
			tellOfJobs(t, readsOne, func(_ *testing.T, s story, _ *provider) {
				s.startJob(jobWaits, nil)
				s.tellJobAndPark("job", jobWaits)
				s.delaySignal(10)
				end(s)
				s.retryParked()
				s.wantJobIs(workflow.Running)
				s.wantWarning("was dropped")
			}, tellNumber.By(onTellNumber))
		})
	}
}

func TestHandlerReplacesARunAndSignalsTheNewOne(t *testing.T) {
	replace := typed.Command[int, none]{Service: "flows", Name: "replace"}
	onReplace := func(tx *ringcore.Tx, n int) (none, error) {
		if _, err := onTellJob(tx, []int{jobCancel, jobWaits}); err != nil {
			return none{}, err
		}
		return onTellNumber(tx, n)
	}
	tellOfJobs(t, readsOne, func(t *testing.T, s story, _ *provider) {
		s.startJob(jobWaits, nil)
		s.pause(true)
		_, err := replace.Do(t.Context(), s.Node(0), "sender", 7)
		must(t, err)
		time.Sleep(5 * time.Second)
		s.pause(false)
		s.wantQuiet()
		s.wantJob(7, nil)
	}, replace.By(onReplace))
}

// The approvers still see the first run, since the next one's start is delayed. Some share their partition with its sender.
func TestSignalsOfOthersDoNotFollowADelayedStart(t *testing.T) {
	replacesJob := func(w *workflow.Run, n int) (int, error) {
		workflow.Call(w, job.CancelCommand(), "job", none{})
		return runsJob(w, n)
	}
	for name, request := range map[string]func(story){
		"by a handler": func(s story) {
			_, err := tellJob.Do(s.t.Context(), s.Node(0), "sender", []int{jobCancel, jobWaits})
			must(s.t, err)
		},
		"by a parent": func(s story) {
			s.start("parent", jobWaits)
			time.Sleep(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			tellOfJobs(t, replacesJob, func(t *testing.T, s story, _ *provider) {
				s.startJob(jobWaits, nil)
				s.pause(true)
				request(s)
				for n := range 32 {
					_, err := tellNumber.Do(t.Context(), s.Node(0), fmt.Sprint("approver ", n), 10)
					must(t, err)
				}
				time.Sleep(time.Second)
				s.pause(false)
				s.wantJobIs(workflow.Running)
				s.wantWarning("was dropped")
			}, tellNumber.By(onTellNumber))
		})
	}
}

func undoesForAnHour(w *workflow.Run, _ int) (int, error) {
	w.Undo(func() error { return w.After(time.Hour).Err() })
	return readsOne(w, 0)
}

func TestSignalFromBeforeACancelIsNotKeptForAChildWhoseStartWasDelayed(t *testing.T) {
	tell(t, 1, runsJob, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		s.pause(true)
		s.start("parent", 0)
		time.Sleep(time.Second)
		s.park("workflow.child")
		s.delaySignal(10)
		s.do(job.Cancel, "job")
		s.retryParkedOf("workflow.child")
		s.retryParked()
		s.Skip(62 * time.Minute)
		s.wantJobIs(workflow.Running)
	}, job.By(undoesForAnHour), tellNumber.By(onTellNumber))
}

func TestParentSignalsItsNewChildThroughAnOutage(t *testing.T) {
	replacesAndSignals := func(w *workflow.Run, _ int) (int, error) {
		workflow.Call(w, job.CancelCommand(), "job", none{})
		child := workflow.Child(w, job, "job", 0)
		n, _ := readsOne(w, 0)
		workflow.Call(w, number.Command(), "job", n)
		return child.Wait()
	}
	for name, fn := range map[string]function{"ends at once": readsOne, "stops slowly": undoesForAnHour} {
		t.Run("the earlier run "+name, func(t *testing.T) {
			tell(t, 1, replacesAndSignals, func(_ *testing.T, s story) {
				s.startJob(0, nil)
				s.pause(true)
				s.start("parent", 0)
				time.Sleep(5 * time.Second)
				s.signal("parent", 7)
				s.pause(false)
				if name == "stops slowly" {
					s.Skip(62 * time.Minute)
				}
				s.wantJobIs(workflow.Completed)
				s.wantResult("parent", 7, nil)
			}, job.By(fn))
		})
	}
}
