package workflow_test

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// badTenth is a batch in which every tenth item fails for ever, and the last one is good.
type badTenth struct {
	items     int
	pace      workflow.Pace
	maxPause  time.Duration
	good, bad time.Duration // how long a try takes
	within    time.Duration // all good items are done
}

func (c badTenth) check(t *testing.T) {
	var done, retries atomic.Int64
	good := int64(c.items * 9 / 10)
	task := insist
	task.Retry.MaxPause = c.maxPause
	work := func(_ context.Context, run typed.Run, item int) (int, error) {
		if item%10 != 0 {
			time.Sleep(c.good)
			return int(done.Add(1)), nil
		}
		if run.Attempt > 1 && done.Load() < good {
			retries.Add(1)
		}
		time.Sleep(c.bad)
		return 0, io.EOF
	}
	fn := func(w *workflow.Run, n int) (int, error) { return sumOf(workflow.Each(w, task, upTo(n), c.pace)) }
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.Limit(2 * c.within)
		s.start("a", c.items)
		began := time.Now()
		for done.Load() < good && time.Since(began) < c.within {
			time.Sleep(time.Second)
		}
		t.Logf("%d good items and %d retries in %v", done.Load(), retries.Load(), time.Since(began))
		if done.Load() < good || retries.Load() < 2 {
			t.Error("first tries and retries must both get their share")
		}
	}, task.By(work))
}

func TestBadItemsDoNotStarveTheOthers(t *testing.T) {
	const quick, hang = 100 * time.Millisecond, 3 * time.Second
	for name, c := range map[string]badTenth{
		"paced":           {pace: workflow.Pace{PerSecond: 4}},
		"paced and slow":  {pace: workflow.Pace{PerSecond: 4}, good: time.Second},
		"paced and hangs": {pace: workflow.Pace{PerSecond: 4, AtOnce: 4}, bad: hang},
		"one place":       {pace: workflow.Pace{AtOnce: 1}, good: quick, bad: hang},
		"three places":    {pace: workflow.Pace{AtOnce: 3}, good: quick, bad: hang},
	} {
		c.items = 100
		c.maxPause = quick
		c.within = 2 * time.Minute
		t.Run(name, c.check)
	}
}
